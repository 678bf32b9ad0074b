package gateway

// Unread returns the bytes of answers that clients have not read.
func (s *Server) Unread() int64 {
	s.unread.mu.Lock()
	defer s.unread.mu.Unlock()
	return s.unread.used
}
