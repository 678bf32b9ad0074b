package sim

// Hunt is the former name of [SeedRunner].
//
// Deprecated: use [SeedRunner].
type Hunt = SeedRunner

// CrashBeginners is the former name of [CrashAfterRoleChange].
//
// Deprecated: use [CrashAfterRoleChange].
const CrashBeginners = CrashAfterRoleChange
