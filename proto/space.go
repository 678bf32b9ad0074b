package proto

// ExtSpace means that a server reports to its leader when its disk is nearly full, and that it
// takes such reports when it leads.
const ExtSpace Extensions = 1 << 8
