package mvcc

import "encoding/binary"

// Fields of etcd's messages that contain nested transactions.
const (
	fieldSuccess = 2 // TxnRequest.Success, a RequestOp
	fieldFailure = 3 // TxnRequest.Failure, a RequestOp
	fieldTxn     = 4 // RequestOp.RequestTxn, a TxnRequest
)

// Decodable reports whether an encoded TxnRequest is safe to decode: its transactions must not be
// nested deeper than any server allows. Two megabytes can contain a quarter of a million levels. To
// decode them takes half a gigabyte of stack, before [Check] can refuse the request.
func Decodable(b []byte) bool {
	ends := []int{len(b)} // where the enclosing messages end: TxnRequest, RequestOp, TxnRequest …
	for at := 0; len(ends) > 0; {
		end, inTxn := ends[len(ends)-1], len(ends)%2 == 1
		if at == end {
			ends = ends[:len(ends)-1]
			continue
		}
		tag, n := binary.Uvarint(b[at:end])
		if n <= 0 {
			return false
		}
		at += n
		switch tag & 7 {
		case 0: // a number
			_, n = binary.Uvarint(b[at:end])
			if n <= 0 {
				return false
			}
			at += n
		case 1: // 8 bytes
			at += 8
		case 2: // bytes, or a message
			size, n := binary.Uvarint(b[at:end])
			if n <= 0 || size > uint64(end-at-n) {
				return false
			}
			at += n
			field := int32(tag >> 3) // as in etcd's decoder
			entersOp := inTxn && (field == fieldSuccess || field == fieldFailure)
			entersTxn := !inTxn && field == fieldTxn
			if entersOp || entersTxn {
				ends = append(ends, at+int(size))
				if len(ends) > 2*(maxNesting+1) {
					return false
				}
				continue
			}
			at += int(size)
		case 5: // 4 bytes
			at += 4
		default: // etcd's messages have no groups
			return false
		}
		if at > end {
			return false
		}
	}
	return true
}
