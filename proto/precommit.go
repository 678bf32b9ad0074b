package proto

// PacketPrecommit tells a follower that the proposals up to zxid are committed as soon as it has
// logged them. It is sent only between servers that have announced [ExtEarlyCommit].
const PacketPrecommit PacketType = 0x7a6b
