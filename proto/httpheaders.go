package proto

// The headers that zebu's commands and its console add to HTTP requests.
const (
	// CommandHeader marks the requests of zebu's commands. Browsers let no page set a header whose
	// name begins with "Sec-".
	CommandHeader = "Sec-Zebu-Command"
	// EtcdUserHeader contains USER:PASSWORD of an etcd user, in base64.
	EtcdUserHeader = "Zebu-Etcd-User"
)
