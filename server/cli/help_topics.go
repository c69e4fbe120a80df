package cli

import "slices"

// topic is the help of a subcommand, such as "cluster prefer".
type topic struct {
	name, usage, summary string
	details              string
	example              string // the arguments of kvstore
}

// topics returns the subcommands of all commands, in the order of the help.
func topics() []topic { return slices.Concat(clusterTopics(), dataTopics()) }

func clusterTopics() []topic {
	return []topic{
		{
			name: "cluster status", usage: "[--watch] [--json]", summary: "show the members and the progress of transfers",
			details: `  --watch   repeats this until all transfers are done
`,
			example: "cluster status --watch",
		},
		{
			name: "cluster plan", usage: "[CHANGES] [--joining] [--json]", summary: "show what changes would do, without making them",
			details: `Without CHANGES it shows the effect of adding the nodes that wait to join. You can
combine these changes; --joining adds the waiting nodes to them:
  --decommission NODE
  --remove NODE [--lose]
  --replace OLD=NEW
  --weight NODE=W
  --replication N|DC=N,...
  --prefer NODE,...
`,
			example: "cluster plan --decommission n4 --weight n1=2",
		},
		{
			name: "cluster commit", usage: "[CHANGES] [--joining] [--epoch E] [--yes]", summary: "make the changes that plan shows",
			details: `It takes the same flags as kvstore cluster plan.
  --epoch E   refuses the changes if the ring has changed since that plan
`,
			example: "cluster commit --decommission n4 --weight n1=2",
		},
		{
			name: "cluster abort", usage: "[--yes]", summary: "cancel the transfers that are planned or copying",
			details: `Transfers whose reads have switched continue. Nodes without data wait to join
again, and a change of the number of replicas is reverted.
`,
			example: "cluster abort",
		},
		{
			name: "cluster decommission", usage: "NODE [--yes]", summary: "move the data of a node away, and stop it",
			details: `The node serves clients until the others have its data. Then it leaves the
cluster and stops.
`,
			example: "cluster decommission n4",
		},
		{
			name: "cluster remove", usage: "NODE [--lose] [--yes]", summary: "remove a dead node that will not return",
			details: `Other nodes are filled from the remaining replicas.
  --lose   also removes the last replica of a partition, which then starts empty
`,
			example: "cluster remove n4",
		},
		{
			name: "cluster replace", usage: "OLD NEW [--yes]", summary: "move the partitions of a node to a new one",
			details: `Start NEW with cluster.auto_join = false first, so that it waits for its share.
`,
			example: "cluster replace n2 n5",
		},
		{
			name: "cluster weight", usage: "NODE W [--yes]", summary: "change the share of a node's data",
			details: `W is relative to the weights of the other nodes. With 0 the node holds no data.
`,
			example: "cluster weight n1 2",
		},
		{
			name: "cluster replication", usage: "N|DC=N,... [--yes]", summary: "change the number of replicas",
			details: `DC=N,DC=N,... sets the number for each data centre. Other data centres then hold
no data.
`,
			example: "cluster replication east=3,west=3",
		},
		{
			name: "cluster prefer", usage: "NODE,...|local|none [--yes]", summary: "choose the nodes that run the writes",
			details: `The first living node of the list becomes the primary of all its partitions, which
speeds up scripts. No data moves.
  local   gives each data centre its own primaries for writes at local levels.
          Nodes may follow, as in local,e1,w1
  none    divides the primaries by weight again
`,
			example: "cluster prefer n1,n2,n3",
		},
		{
			name: "cluster double", usage: "[--yes]", summary: "divide each partition into two",
			details: `Both halves keep their replicas, and more nodes can share them afterwards. No data
moves until the next commit. You cannot undo this.
`,
			example: "cluster double",
		},
		{
			name: "cluster move-pause", summary: "pause all transfers",
			example: "cluster move-pause",
		},
		{
			name: "cluster move-resume", summary: "continue the paused transfers",
			example: "cluster move-resume",
		},
		{
			name: "cluster allow-stop", summary: "let all nodes stop without a wait",
			details: `Suspends server.stop_wait for 15 minutes, so that you can stop the whole
cluster. Nodes that wait already stop now.
`,
			example: "cluster allow-stop",
		},
		{
			name: "cluster recover", usage: "--force", summary: "form a new cluster after the loss of the majority",
			details: `The nodes that this one can reach stay members. All other nodes are removed.
`,
			example: "cluster recover --force",
		},
		{
			name: "cluster finalize", usage: "[--yes]", summary: "end an upgrade",
			details: `Afterwards the nodes may write new formats, and cannot go back to the previous
release.
`,
			example: "cluster finalize",
		},
		{
			name: "cluster profile", usage: "redis [--yes]", summary: "make all databases but 252 strict",
			details: `Moves a cluster from the profile dynamo to redis while it serves. Prints what
changes, and asks. All members have to be up. If one dies meanwhile, the move
goes on when it is back or removed. There is no way back.
`,
			example: "cluster profile redis",
		},
	}
}

func dataTopics() []topic {
	return []topic{
		{
			name: "backup list", usage: "REPOSITORY [--json]", summary: "print the backups in a repository",
			details: `It needs no running node.
`,
			example: "backup list s3://backups/shop",
		},
		{
			name: "backup verify", usage: "BACKUP [--quick]", summary: "check that a backup would restore",
			details: `BACKUP is a repository, a directory, an archive, or - for standard input. The
command fails if a restore would fail or give CORRUPT. It needs no running node.
  --backup, --before, --lineage, --dc
            check only the backup that kvstore restore would choose with them
  --quick   only compares the names and sizes in a repository
`,
			example: "backup verify s3://backups/shop --quick",
		},
		{
			name: "backup prune", usage: "REPOSITORY --keep=AGE [--forget=ID]", summary: "delete the older backups in a repository",
			details: `The newest backup of each lineage stays. The command needs no running node.
  --forget=ID   also deletes that of a former lineage
`,
			example: "backup prune s3://backups/shop --keep=14d",
		},
		{
			name: "backup drop-flushed", summary: "give up undoing flushes, and erase dead values at all nodes",
			example: "backup drop-flushed",
		},
		{
			name: "move finish", usage: "[--dir DIR] [--pause 1m]", summary: "end a move, so that clients can switch",
			details: `It pauses the writes of the source and of its replicas, and prints "safe to switch"
when both sides are equal. It also finishes kvstore export --follow.
  --dir DIR      the same as for the command that it finishes
  --pause TIME   how long the pause lasts after that (default 1m); 0 for a source
                 whose writers are stopped
  --accept A,B   finishes although the target differs in these ways. A refusal
                 prints the names
`,
			example: "move finish --pause 30s",
		},
		{
			name: "storage check", usage: "[DIR]", summary: "verify all data in a directory or a backup",
			details: `It lists the damage, and its exit code is 1 if there is any. No node may run on
the directory.
`,
			example: "storage check /var/lib/kvstore",
		},
		{
			name: "storage repair", usage: "[DIR] [--forget-lost]", summary: "make a damaged directory usable again",
			details: `It lists the losses, and deletes nothing: damaged files move to DIR/quarantine.
It takes lost long values back from sound tables there. Other replicas serve reads
of the lost data until they have filled it. No node may run on the directory.
  --forget-lost   accepts the loss, on a node without other replicas. It first takes
                  all lost records back from sound tables, even if deleted since
`,
			example: "storage repair /var/lib/kvstore",
		},
		{
			name: "storage inspect", usage: "[FILE | DIR] [--keys] [--blocks]", summary: "print a table, a log, a manifest or the tables of a directory",
			details: `  --keys     with the keys of all records
  --blocks   with the blocks of a table
`,
			example: "storage inspect /var/lib/kvstore",
		},
		{
			name: "config check", usage: "[--config FILE | redis.conf] [--section.key=value ...]", summary: "print each setting with its value and origin",
			details: `If there are errors, it prints one line for each, and the exit code is 1.
`,
			example: "config check --cluster.profile=dynamo",
		},
	}
}
