package proto

import "fmt"

// ErrCode is a result code in reply headers and error transactions (KeeperException.Code). It
// implements error, but OK must not be returned as an error. Compare with OK, or use [ErrCode.Err].
type ErrCode int32

// Result codes (docs/protocol/client.md#errors).
const (
	OK                          ErrCode = 0
	ErrSystemError              ErrCode = -1
	ErrRuntimeInconsistency     ErrCode = -2
	ErrDataInconsistency        ErrCode = -3
	ErrConnectionLoss           ErrCode = -4
	ErrMarshalling              ErrCode = -5
	ErrUnimplemented            ErrCode = -6
	ErrOperationTimeout         ErrCode = -7
	ErrBadArguments             ErrCode = -8
	ErrUnknownSession           ErrCode = -12
	ErrNewConfigNoQuorum        ErrCode = -13
	ErrReconfigInProgress       ErrCode = -14
	ErrAPIError                 ErrCode = -100
	ErrNoNode                   ErrCode = -101
	ErrNoAuth                   ErrCode = -102
	ErrBadVersion               ErrCode = -103
	ErrNoChildrenForEphemerals  ErrCode = -108
	ErrNodeExists               ErrCode = -110
	ErrNotEmpty                 ErrCode = -111
	ErrSessionExpired           ErrCode = -112
	ErrInvalidCallback          ErrCode = -113
	ErrInvalidACL               ErrCode = -114
	ErrAuthFailed               ErrCode = -115
	ErrSessionMoved             ErrCode = -118
	ErrNotReadOnly              ErrCode = -119
	ErrEphemeralOnLocalSession  ErrCode = -120
	ErrNoWatcher                ErrCode = -121
	ErrRequestTimeout           ErrCode = -122
	ErrReconfigDisabled         ErrCode = -123
	ErrSessionClosedRequireSASL ErrCode = -124
	ErrQuotaExceeded            ErrCode = -125
	ErrThrottledOp              ErrCode = -127
)

var errNames = map[ErrCode]string{
	OK:                          "OK",
	ErrSystemError:              "SYSTEMERROR",
	ErrRuntimeInconsistency:     "RUNTIMEINCONSISTENCY",
	ErrDataInconsistency:        "DATAINCONSISTENCY",
	ErrConnectionLoss:           "CONNECTIONLOSS",
	ErrMarshalling:              "MARSHALLINGERROR",
	ErrUnimplemented:            "UNIMPLEMENTED",
	ErrOperationTimeout:         "OPERATIONTIMEOUT",
	ErrBadArguments:             "BADARGUMENTS",
	ErrUnknownSession:           "UNKNOWNSESSION",
	ErrNewConfigNoQuorum:        "NEWCONFIGNOQUORUM",
	ErrReconfigInProgress:       "RECONFIGINPROGRESS",
	ErrAPIError:                 "APIERROR",
	ErrNoNode:                   "NONODE",
	ErrNoAuth:                   "NOAUTH",
	ErrBadVersion:               "BADVERSION",
	ErrNoChildrenForEphemerals:  "NOCHILDRENFOREPHEMERALS",
	ErrNodeExists:               "NODEEXISTS",
	ErrNotEmpty:                 "NOTEMPTY",
	ErrSessionExpired:           "SESSIONEXPIRED",
	ErrInvalidCallback:          "INVALIDCALLBACK",
	ErrInvalidACL:               "INVALIDACL",
	ErrAuthFailed:               "AUTHFAILED",
	ErrSessionMoved:             "SESSIONMOVED",
	ErrNotReadOnly:              "NOTREADONLY",
	ErrEphemeralOnLocalSession:  "EPHEMERALONLOCALSESSION",
	ErrNoWatcher:                "NOWATCHER",
	ErrRequestTimeout:           "REQUESTTIMEOUT",
	ErrReconfigDisabled:         "RECONFIGDISABLED",
	ErrSessionClosedRequireSASL: "SESSIONCLOSEDREQUIRESASLAUTH",
	ErrQuotaExceeded:            "QUOTAEXCEEDED",
	ErrThrottledOp:              "THROTTLEDOP",
}

// String returns ZooKeeper's name for the code.
func (e ErrCode) String() string {
	if s, ok := errNames[e]; ok {
		return s
	}
	return fmt.Sprintf("error(%d)", int32(e))
}

// Error implements error.
func (e ErrCode) Error() string { return "zookeeper: " + e.String() }

// Err returns nil for OK, and e otherwise.
func (e ErrCode) Err() error {
	if e == OK {
		return nil
	}
	return e
}
