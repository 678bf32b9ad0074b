package proto

// PacketRenew is a learner's request to renew sessions, or the answer to it. data is a [Renewal].
// It is sent only between servers that have announced [ExtRenew].
const PacketRenew PacketType = 0x7a67

// Renewal is the data of a [PacketRenew].
type Renewal struct {
	Server ServerID // the server that asks; an observer master passes on the packets of observers
	ID     int64    // chosen by that server; the answer repeats it
	// Sessions are the active sessions in a request. In an answer they are those that the leader
	// has not renewed, because they have ended.
	Sessions []Touch
}

// Append appends the encoding of r to b.
func (r *Renewal) Append(b []byte) []byte {
	return AppendTouches(AppendInt64(AppendInt64(b, int64(r.Server)), r.ID), r.Sessions...)
}

// DecodeRenewal decodes the data of a [PacketRenew].
func DecodeRenewal(data []byte) (r Renewal, err error) {
	d := NewDecoder(data)
	r.Server, r.ID = ServerID(d.Int64()), d.Int64()
	if d.Err() != nil {
		return r, d.Err()
	}
	r.Sessions, err = DecodeTouches(nil, d.Rest())
	return r, err
}
