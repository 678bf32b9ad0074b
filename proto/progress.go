package proto

// PacketProgress tells a leader or an observer master that a learner advances, although it has
// nothing else to send. zxid is the last transaction in the learner's log. It is sent only between
// servers that have announced [ExtProgress].
const PacketProgress PacketType = 0x7a6a
