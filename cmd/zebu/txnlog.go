package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/cobra"

	"zebu/internal/sys/terminal"
	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/storage"
)

func newTxnlogCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "txnlog",
		Short: "Print and check transaction logs",
		Long: `Print and check the transaction logs of zebu and of Apache ZooKeeper. Logs are the
files log.<zxid> in version-2 of the dataLogDir. The commands only read files, so
the server may be running.`,
	}
	cmd.AddCommand(newTxnlogDumpCommand(), newTxnlogVerifyCommand())
	return cmd
}

// maxTxn is the size of the largest transaction that these commands accept.
const maxTxn = 1<<31 - 1

// atLeastOneFile is cobra.MinimumNArgs(1) with exit code 2.
func atLeastOneFile(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return &exitError{exitInvalid, usageError{cmd, errors.New("expected at least one file")}}
	}
	return nil
}

// textOrJSON adds the flag -o. The function that it returns checks the flag's value and reports
// whether it is json.
func textOrJSON(cmd *cobra.Command) func() (asJSON bool, err error) {
	output := cmd.Flags().StringP("output", "o", "text",
		"output format: text or json (one object per line)")
	return func() (bool, error) {
		if *output != "text" && *output != "json" {
			return false, &exitError{exitInvalid, fmt.Errorf("--output %s: expected text or json", *output)}
		}
		return *output == "json", nil
	}
}

func newTxnlogDumpCommand() *cobra.Command {
	var data bool
	cmd := &cobra.Command{
		Use:   "dump FILE...",
		Short: "Print the transactions in log files",
		Long: `Print one transaction per line: zxid, time, session, the client's request number
(cxid), operation, path, size of the data, and the digest of the tree after it. The
operations of a multi follow, indented.

For a transaction of the etcd API, print "etcd", the request and its key, and the
operations of both branches of a txn. The log does not show whether the request had
an effect, because that is decided when it is applied. The session identifies the
server that received the request.`,
		Example: `  zebu txnlog dump /var/lib/zookeeper/version-2/log.1
  zebu txnlog dump --data log.1 | grep /config
  zebu txnlog dump -o json log.* | jq 'select(.session == "0x100000000000001")'`,
		Args: atLeastOneFile,
	}
	asJSON := textOrJSON(cmd)
	cmd.Flags().BoolVar(&data, "data", false,
		"also print the data of nodes: quoted, or as base64 in JSON")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		js, err := asJSON()
		if err != nil {
			return err
		}
		w := bufio.NewWriter(terminal.Writer(cmd.OutOrStdout()))
		for _, name := range args {
			if err := dumpLog(w, name, js, data); err != nil {
				return errors.Join(w.Flush(), err)
			}
		}
		return w.Flush()
	}
	return cmd
}

// txnView is a transaction to print.
type txnView struct {
	Zxid    string    `json:"zxid"`
	Time    time.Time `json:"time"`
	Session string    `json:"session"`
	Cxid    int32     `json:"cxid"`
	opView
	Digest string `json:"digest,omitempty"`
	Offset int64  `json:"offset"`
}

// opView is the effect of a transaction, or of one operation of a multi.
type opView struct {
	Type string `json:"type"`
	Path string `json:"path,omitempty"`
	// Size is the number of bytes of data. It is absent if there is no data or the data is null.
	Size    *int      `json:"size,omitempty"`
	Data    []byte    `json:"data,omitempty"`
	ACL     []string  `json:"acl,omitempty"`
	Version *int32    `json:"version,omitempty"`
	Flags   []string  `json:"flags,omitempty"`
	TTL     int64     `json:"ttl,omitempty"`     // milliseconds
	Timeout int32     `json:"timeout,omitempty"` // milliseconds
	Err     string    `json:"err,omitempty"`
	Paths   []string  `json:"paths,omitempty"` // ephemeral nodes that a closeSession deletes
	Etcd    *etcdView `json:"etcd,omitempty"`
	Ops     []opView  `json:"ops,omitempty"`
	Note    string    `json:"note,omitempty"`
}

func dumpLog(w io.Writer, name string, asJSON, data bool) (err error) {
	r, err := storage.OpenLog(vfs.OS, name, maxTxn)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	for {
		rec, err := r.Next()
		if err == io.EOF {
			break
		}
		if err != nil {
			return err
		}
		v := viewTxn(&rec, data)
		if asJSON {
			err = enc.Encode(v)
		} else {
			err = v.print(w)
		}
		if err != nil {
			return err
		}
	}
	if t := r.Tail(); t.Torn != "" && !asJSON {
		_, err = fmt.Fprintf(w, "# %s ends at offset %d in a torn record: %s\n", name, t.Offset, t.Torn)
	}
	return err
}

func viewTxn(rec *storage.Record, data bool) *txnView {
	h := &rec.Header
	d := proto.NewDecoder(rec.Body)
	v := &txnView{
		Zxid: h.Zxid.String(), Time: time.UnixMilli(int64(h.Time)).UTC(), Session: h.ClientID.String(), Cxid: h.Cxid,
		opView: viewOp(h.Type, &d, data), Offset: rec.Offset,
	}
	if d.Err() == nil && d.Remaining() > 0 {
		var digest proto.TxnDigest
		if digest.Decode(&d); d.Err() == nil {
			v.Digest = fmt.Sprintf("%#x", digest.TreeDigest)
		}
	}
	return v
}

// viewOp decodes a transaction or one operation of a multi. If it cannot decode something, it says
// so in Note.
func viewOp(op proto.OpCode, d *proto.Decoder, data bool) opView {
	v := opView{Type: op.String()}
	content := func(b []byte) {
		if b == nil {
			return
		}
		n := len(b)
		v.Size = &n
		if data {
			v.Data = b
		}
	}
	switch op {
	case proto.OpCreate, proto.OpCreate2:
		var t proto.CreateTxn
		t.Decode(d)
		v.Path, v.ACL = t.Path, aclStrings(t.ACL)
		content(t.Data)
		if t.Ephemeral {
			v.Flags = append(v.Flags, "ephemeral")
		}
	case proto.OpCreateContainer:
		var t proto.CreateContainerTxn
		t.Decode(d)
		v.Path, v.ACL = t.Path, aclStrings(t.ACL)
		content(t.Data)
	case proto.OpCreateTTL:
		var t proto.CreateTTLTxn
		t.Decode(d)
		v.Path, v.ACL, v.TTL = t.Path, aclStrings(t.ACL), t.TTL
		content(t.Data)
	case proto.OpDelete, proto.OpDeleteContainer:
		var t proto.DeleteTxn
		t.Decode(d)
		v.Path = t.Path
	case proto.OpSetData, proto.OpReconfig:
		var t proto.SetDataTxn
		t.Decode(d)
		v.Path, v.Version = t.Path, &t.Version
		content(t.Data)
	case proto.OpSetACL:
		var t proto.SetACLTxn
		t.Decode(d)
		v.Path, v.ACL, v.Version = t.Path, aclStrings(t.ACL), &t.Version
	case proto.OpCheck:
		var t proto.PathVersion
		t.Decode(d)
		v.Path, v.Version = t.Path, &t.Version
	case proto.OpCreateSession, proto.OpCloseSession, proto.OpError:
		v.viewWithoutNode(op, d)
	case proto.OpMulti:
		v.viewMulti(d, data)
	case proto.OpEtcd:
		v.viewEtcd(d, data)
	default:
		v.Note = fmt.Sprintf("unknown type, %d bytes", d.Remaining())
		d.Reset(nil)
	}
	if d.Err() != nil {
		v.Note = "the body cannot be decoded"
	}
	return v
}

// viewWithoutNode decodes transactions that are not about a single node.
func (v *opView) viewWithoutNode(op proto.OpCode, d *proto.Decoder) {
	switch op {
	case proto.OpCreateSession:
		var t proto.CreateSessionTxn
		t.Decode(d)
		v.Timeout = t.Timeout
	case proto.OpCloseSession:
		if d.Remaining() > 0 { // before ZooKeeper 3.6 there is no list
			var t proto.CloseSessionTxn
			t.Decode(d)
			v.Paths = t.Paths
		}
	case proto.OpError:
		var t proto.ErrorResponse
		t.Decode(d)
		v.Err = t.Err.String()
	}
}

func (v *opView) viewMulti(d *proto.Decoder, data bool) {
	var t proto.MultiTxn
	t.Decode(d)
	for _, sub := range t.Txns {
		sd := proto.NewDecoder(sub.Data)
		v.Ops = append(v.Ops, viewOp(sub.Type, &sd, data))
	}
}

var permLetters = []struct {
	perm   int32
	letter byte
}{{proto.PermCreate, 'c'}, {proto.PermDelete, 'd'}, {proto.PermRead, 'r'}, {proto.PermWrite, 'w'}, {proto.PermAdmin, 'a'}}

// aclStrings formats an ACL as ZooKeeper's shell does: scheme:id:cdrwa.
func aclStrings(acl []proto.ACL) []string {
	var out []string
	for _, a := range acl {
		var perms []byte
		for _, p := range permLetters {
			if a.Perms&p.perm != 0 {
				perms = append(perms, p.letter)
			}
		}
		out = append(out, fmt.Sprintf("%s:%s:%s", a.ID.Scheme, a.ID.ID, perms))
	}
	return out
}

func (v *txnView) print(w io.Writer) error {
	var b strings.Builder
	fmt.Fprintf(&b, "%s %s session %s cxid %d %s", v.Zxid, v.Time.Format("2006-01-02T15:04:05.000Z"), v.Session, v.Cxid, v.text())
	if v.Digest != "" {
		fmt.Fprintf(&b, " digest %s", v.Digest)
	}
	b.WriteByte('\n')
	for i := range v.Ops {
		fmt.Fprintf(&b, "    %s\n", v.Ops[i].text())
	}
	_, err := io.WriteString(w, b.String())
	return err
}

func (v *opView) text() string {
	var b strings.Builder
	b.WriteString(v.Type)
	if v.Etcd != nil {
		b.WriteString(v.Etcd.text())
	}
	if v.Path != "" {
		fmt.Fprintf(&b, " %s", printable(v.Path))
	}
	if v.Size != nil {
		fmt.Fprintf(&b, " %d bytes", *v.Size)
	}
	if v.Data != nil {
		fmt.Fprintf(&b, " %q", v.Data)
	}
	for _, f := range v.Flags {
		fmt.Fprintf(&b, " %s", f)
	}
	if v.Version != nil {
		fmt.Fprintf(&b, " version %d", *v.Version)
	}
	if v.TTL != 0 {
		fmt.Fprintf(&b, " ttl %v", time.Duration(v.TTL)*time.Millisecond)
	}
	if v.Timeout != 0 {
		fmt.Fprintf(&b, " timeout %v", time.Duration(v.Timeout)*time.Millisecond)
	}
	if v.ACL != nil {
		fmt.Fprintf(&b, " acl %s", printable(strings.Join(v.ACL, ",")))
	}
	if v.Err != "" {
		fmt.Fprintf(&b, " %s", v.Err)
	}
	for _, p := range v.Paths {
		fmt.Fprintf(&b, " %s", printable(p))
	}
	if v.Ops != nil {
		fmt.Fprintf(&b, " of %d", len(v.Ops))
	}
	if v.Note != "" {
		fmt.Fprintf(&b, " (%s)", v.Note)
	}
	return b.String()
}

// printable quotes a string if it contains spaces, quotes or characters that cannot be printed.
func printable(s string) string {
	for _, r := range s {
		if r == ' ' || r == '"' || r == unicode.ReplacementChar || !unicode.IsPrint(r) {
			return fmt.Sprintf("%q", s)
		}
	}
	return s
}

func newTxnlogVerifyCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "verify FILE...",
		Short: "Check log files for damage and gaps",
		Long: `Check the checksum of every transaction, and that no zxid is missing within a file
or between two files. An incomplete transaction at the end of a file is reported,
but it is not an error: a crash can cause it. The command reads no snapshots. So it
also reports the harmless gap that a snapshot from the leader leaves between files.

Exit codes: 0 no damage, 1 damage or a gap.`,
		Example: `  zebu txnlog verify /var/lib/zookeeper/version-2/log.*`,
		Args:    atLeastOneFile,
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return verifyLogs(terminal.Writer(cmd.OutOrStdout()), storage.SortByZxid(args))
	}
	return cmd
}

func verifyLogs(w io.Writer, names []string) error {
	bad := 0
	var last proto.Zxid
	for i, name := range names {
		next := ""
		if i+1 < len(names) {
			next = names[i+1]
		}
		rep, err := storage.VerifyLogBefore(vfs.OS, name, next, maxTxn)
		var corrupt *storage.CorruptError
		if err != nil && !errors.As(err, &corrupt) {
			return err
		}
		if last != 0 && rep.Txns > 0 && !storage.Follows(last, rep.First) {
			bad++
			if _, err := fmt.Fprintf(w, "%s: GAP: begins with %v, the file before ends with %v\n", name, rep.First, last); err != nil {
				return err
			}
		}
		if rep.Txns > 0 {
			last = rep.Last
		}
		if corrupt != nil {
			bad++
		}
		if _, err := fmt.Fprintln(w, reportLine(name, rep, corrupt)); err != nil {
			return err
		}
	}
	if bad > 0 {
		return fmt.Errorf("%d of %d log files are damaged, or do not continue the previous file",
			bad, len(names))
	}
	return nil
}

func reportLine(name string, rep storage.LogReport, corrupt *storage.CorruptError) string {
	txns := "no transactions"
	if rep.Txns > 0 {
		txns = fmt.Sprintf("%d transactions, %v to %v", rep.Txns, rep.First, rep.Last)
	}
	switch {
	case corrupt != nil:
		return fmt.Sprintf("%s: CORRUPT at offset %d: %s; before it %s", name, corrupt.Offset, corrupt.Reason, txns)
	case rep.Tail.Torn != "":
		return fmt.Sprintf("%s: ok, %s; the end from offset %d on is torn: %s", name, txns, rep.Tail.Offset, rep.Tail.Torn)
	}
	return fmt.Sprintf("%s: ok, %s, %d bytes and %d preallocated", name, txns, rep.Tail.Offset, rep.Size-rep.Tail.Offset)
}
