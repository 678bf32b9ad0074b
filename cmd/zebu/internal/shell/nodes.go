package shell

import (
	"zebu/proto"
)

var nodeCommands = []command{
	{
		name:  "ls",
		args:  "path",
		help:  "list the children of a node",
		min:   1,
		run:   ls,
		flags: []flag{statFlag, watchFlag, {"R", "", "list the whole subtree"}},
	},
	{
		name: "get",
		args: "path",
		help: "print the data of a node",
		min:  1,
		run:  get,
		flags: []flag{
			statFlag,
			watchFlag,
			{"b", "", "print the data in base64"},
			{"x", "", "print the data as a hex dump"},
		},
	},
	{
		name:  "set",
		args:  "path data",
		help:  "replace the data of a node",
		min:   1,
		run:   set,
		flags: []flag{statFlag, versionFlag, {"b", "", "the data is in base64"}, fileFlag},
	},
	{
		name:     "create",
		args:     "path [data] [acl]",
		help:     "create a node",
		min:      1,
		run:      create,
		harmless: proto.ErrNodeExists,
		flags: []flag{
			{"s", "", "append a sequence number to the name"},
			{"e", "", "ephemeral: deleted when the session closes or expires"},
			{"c", "", "container: deleted when its last child is deleted"},
			{
				"t",
				"ttl",
				"deleted when it has no children and has not changed for this many milliseconds",
			},
			fileFlag,
			{"p", "", "also create missing parents: persistent, empty, with their ancestor's ACL"},
		},
	},
	{
		name:     "delete",
		args:     "path",
		help:     "delete a node without children",
		min:      1,
		run:      deleteNode,
		harmless: proto.ErrNoNode,
		flags:    []flag{versionFlag, dryRunFlag},
	},
	{
		name:     "deleteall",
		args:     "path",
		help:     "delete a node and its descendants",
		min:      1,
		run:      deleteAll,
		harmless: proto.ErrNoNode,
		flags: []flag{
			{
				"b",
				"batch",
				"nodes per transaction (default 1000); 0 deletes them one by one",
			},
			dryRunFlag,
		},
	},
	{
		name:      "rm",
		args:      "path",
		help:      "delete a node, or with -r a subtree",
		min:       1,
		extension: true,
		run:       rm,
		harmless:  proto.ErrNoNode,
		flags:     []flag{{"r", "", "delete recursively"}, versionFlag, dryRunFlag},
	},
	{
		name:      "edit",
		args:      "path",
		help:      "edit the data of a node in $VISUAL or $EDITOR",
		min:       1,
		extension: true,
		run:       edit,
	},
	{
		name:  "stat",
		args:  "path",
		help:  "print the metadata of a node",
		min:   1,
		run:   stat,
		flags: []flag{watchFlag},
	},
	{
		name: "sync",
		args: "path",
		help: "wait until the server is in sync with the leader",
		min:  1,
		run:  syncPath,
	},
	{
		name: "getEphemerals",
		args: "[path]",
		help: "list this session's ephemeral nodes",
		run:  getEphemerals,
	},
	{
		name: "getAllChildrenNumber",
		args: "path",
		help: "count the descendants of a node",
		min:  1,
		run:  getAllChildrenNumber,
	},
}
