package mutant

// keeperBugs are the known bugs of ClickHouse Keeper's dialect.
var keeperBugs = []Bug{
	bug("RecursiveDeleteMissesPlanned", "a recursive delete does not see nodes that are planned",
		skip("znode/keeper.go", `x.notePlanned(change.rec)`)),
	bug("KeeperWithoutLeader", "Keeper's writes are offered although a voter cannot plan them",
		instead("replica/keeper.go", `x.reader.KeeperWrites = «all»`, `true`)),
}

func init() { Bugs = append(Bugs, keeperBugs...) }
