package gateway

import "google.golang.org/grpc"

// LocalConn returns a connection to this server inside the process. Its calls need a token while
// users are enabled, like all others. They need no client certificate. [Server.Stop] closes it.
func (s *Server) LocalConn() *grpc.ClientConn { return s.conn }
