package mutant

import (
	"fmt"
	"go/ast"
	"go/constant"
	"go/types"
	"regexp"
	"strings"
)

// This file recognises fsyncs and permission checks by their names. A new one is mutated if it has
// such a name, and so is each call of a wrapper. So are the conditions inside a check.

var (
	fsyncName = regexp.MustCompile(`^([sS]ync([A-Z].*)?|Fsync|Fdatasync)$`)
	checkName = regexp.MustCompile(`^([pP]ermits?([A-Z].*)?|.*Permitted|[aA]uthorize([A-Z].*)?|` +
		`[mM]ay(Read|WriteConfig|Call|MoveLeader)|Allowed|` +
		`HasRole|RosterIsPublic)$`)
	// refusalName matches the checks that refuse if they are true.
	refusalName = regexp.MustCompile(`^(isFromOtherSite|LacksScheme)$`)
	// accessSetting matches the conditions that decide about access wherever they are.
	accessSetting = regexp.MustCompile(`SuperOnly|SkipACL|Admin\.Anonymous`)
	// accessFile matches the files in which all conditions do.
	accessFile = regexp.MustCompile(`^server/httpaccess/(decide|view)\.go$`)
	// checksIn has the further names of checks in single packages.
	checksIn = map[string]*regexp.Regexp{
		"zebu/server/admin":               regexp.MustCompile(`^checkAccess$`),
		"zebu/internal/security/etcdauth": regexp.MustCompile(`^check(Put|Delete|Txn|Op|Lease.*|Request)?$`),
		"zebu/server/httpaccess":          regexp.MustCompile(`^(Admit|admitTo.*|Decide|check.*)$`),
		"zebu/server/gateway":             regexp.MustCompile(`^checkCallOrigin$`),
		"zebu/transport/peerport":         regexp.MustCompile(`^checkPeer$`),
		"zebu/server/internal/clients":    regexp.MustCompile(`^allowedWithoutAuth$`),
		"zebu/server/internal/visitor":    regexp.MustCompile(`^(is[A-Z].*|etcdAccepts|.*Matches)$`),
		"zebu/internal/monitor/status":    regexp.MustCompile(`^Allows$`),
		"zebu/znode":                      regexp.MustCompile(`^checkOrders$`),
	}
)

func (f *mutationFinder) isFsync(e ast.Expr) bool {
	callee, signature := f.callee(e)
	if callee == nil || !fsyncName.MatchString(callee.Name()) || !returnsError(signature) {
		return false
	}
	from := packageOf(callee)
	hasContext := strings.Contains(signature.Params().String(), "context.Context")
	isZooKeepersSync := from == "github.com/go-zookeeper/zk" ||
		(hasContext && strings.EqualFold(callee.Name(), "sync"))
	isAdvice := callee.Name() == "syncFileRange"
	return !isZooKeepersSync && !isAdvice && from != "go.uber.org/zap"
}

func isPermissionCheck(callee types.Object) bool {
	further := checksIn[packageOf(callee)]
	return checkName.MatchString(callee.Name()) ||
		(further != nil && further.MatchString(callee.Name()))
}

func (f *mutationFinder) decidesAccess(function *ast.FuncDecl) bool {
	return accessFile.MatchString(f.file) || isPermissionCheck(f.info.Defs[function.Name])
}

// otherEtcdCheck has the call that checks for writing instead of reading, or the reverse.
var otherEtcdCheck = map[string]string{
	"IsRangePermitted":       "IsDeleteRangePermitted(%s)",
	"IsDeleteRangePermitted": "IsRangePermitted(%s)",
	"IsPutPermitted":         "IsRangePermitted(%s, nil)",
	"checkLeaseRead":         "checkLeaseWrite(%s)",
	"checkLeaseWrite":        "checkLeaseRead(%s)",
}

func (f *mutationFinder) weakenCheck(call *ast.CallExpr, name string) {
	if name != "lookupPermitted" { // it also reports a missing node, and contains the check
		f.addPart(Permission, call, call.Fun, "always passes", "mutant.Pass($bug, $0)")
	}
	isOneEnough := name == "Permits" || name == "PermitsExplicitly" || name == "lookupPermitted"
	var arguments []string
	for _, argument := range call.Args {
		arguments = append(arguments, f.text(argument))
		f.changePermissions(call, argument, need(isOneEnough))
	}
	if other, ok := otherEtcdCheck[name]; ok {
		wrong := strings.TrimSuffix(f.text(call.Fun), name) +
			fmt.Sprintf(other, strings.Join(arguments, ", "))
		f.addPart(Permission, call, call, "checks the other permission",
			"func() error { if $bug { return "+wrong+" }; return $0 }()")
	}
}

// need says how a check treats several permissions.
type need bool

const needsAll, needsOne need = false, true

// permissions has ZooKeeper's permissions, in the order of their bits.
var permissions = []string{"READ", "WRITE", "CREATE", "DELETE", "ADMIN"}

// changePermissions adds one mutation per permission, if e is a constant set of them.
func (f *mutationFinder) changePermissions(whole ast.Node, e ast.Expr, n need) {
	value := f.info.Types[e].Value
	if value == nil || !strings.HasPrefix(f.text(e), "proto.Perm") {
		return
	}
	right, _ := constant.Int64Val(value)
	isSingle := right&(right-1) == 0
	for i, name := range permissions {
		bit := int64(1) << i
		var wrong int64
		var change string
		switch {
		case n == needsOne:
			wrong, change = right|bit, "also accepts "
		case isSingle:
			wrong, change = bit, "needs instead "
		default:
			wrong, change = right&^bit, "does not need "
		}
		if wrong != right {
			f.addPart(Permission, whole, e, change+name,
				fmt.Sprintf("mutant.Choose[int32]($bug, %d, $0)", wrong))
		}
	}
}
