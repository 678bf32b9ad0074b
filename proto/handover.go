package proto

// PacketAvoidLeading tells the leader whether a follower should be passed over as its successor.
// zxid is 1 if so, and 0 if that has ended. It is sent only to leaders that have announced
// [ExtAvoidLeading].
const PacketAvoidLeading PacketType = 0x7a69
