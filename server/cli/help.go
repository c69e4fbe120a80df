package cli

import (
	"fmt"
	"io"
	"text/tabwriter"

	"kvstore/config"
)

const addressHelp = `
An address is HOST:PORT, redis://[[USER]:PASSWORD@]HOST[:PORT], rediss://... for
TLS, or unix:///PATH. --to-ca FILE names the authorities for TLS, and --to-cert
and --to-key a certificate of the client; likewise --from-ca and so on. A login
that the address lacks comes from KVSTORE_USER and KVSTORE_PASSWORD.
`

// details returns the help text of a command, below its summary.
func details(name string) string {
	switch name {
	case "server":
		return `Runs a node until SIGTERM or SIGINT. The node then completes the running
commands and stops. A second signal stops it immediately. Without --config (or
KVSTORE_CONFIG), the configuration is kvstore.toml in the working directory, if
it exists.

It also takes a redis.conf as its first argument, and flags of redis-server such
as --port 6379 --requirepass PASSWORD. The node then appears as a single Redis,
unless cluster-enabled says otherwise.
`
	case "import":
		return `PATH is an RDB file, an append-only file, or the directory appendonlydir, of
Redis 6 to 8.8 or Valkey 9.1. The command reads all of it before it writes.
  --check        only reads, and lists the keys and what kvstore cannot take
  --replace      accepts a target with keys, and overwrites those of the file
  --skip         leaves out what kvstore cannot take
  --any-version  tries to read a newer format
` + addressHelp
	case "move":
		return `Copies a running Redis, Valkey or Redis Cluster, and follows its writes. After
an interruption the same command continues. --from may name a Sentinel.
  --master NAME    chooses one of the masters of that Sentinel
  --check          only lists the commands and options in use that kvstore lacks
  --ignore A,B     starts or finishes although kvstore lacks these commands, or
                   some of their options
  --replace        accepts a target with keys, and deletes them
  --skip           leaves out the keys that kvstore cannot take
  --scan           copies once without PSYNC; the writers must be stopped
  --any-version    tries to read a snapshot in a newer format
  --dir DIR        for the snapshot and the stream (default kvstore-move)
  --json           prints the progress as JSON
kvstore move finish, with the same --dir, pauses the writes of the source and of
its replicas, and prints "safe to switch" when both sides are equal. It also
finishes kvstore export --follow.
  --pause TIME     how long the pause lasts after that (default 1m); 0 for a
                   source whose writers are stopped
` + addressHelp + `For the source these are KVSTORE_FROM_USER and KVSTORE_FROM_PASSWORD. A Sentinel
with another login than its master takes KVSTORE_FROM_SENTINEL_USER and
KVSTORE_FROM_SENTINEL_PASSWORD.
`
	case "export":
		return `Writes all keys to a file that Redis and Valkey load. It is a snapshot only if
the writers are stopped. Without --from it asks the node of the configuration.
With --valkey the file has expiring fields in the format of Valkey 9, not of Redis.

With --to it makes a running Redis, Valkey or Redis Cluster equal instead, and
prints "safe to switch". --to may name a Sentinel.
  --follow         keeps that server current while the application writes, until
                   kvstore move finish. After an interruption the same command
                   continues
  --replace        accepts a target with keys, and overwrites or deletes them.
                   A later write of another client there ends the export
  --skip           leaves out the keys that the target cannot take
--master, --ignore, --dir and --json are those of kvstore move.
` + addressHelp + `For Redis these are KVSTORE_TO_USER and KVSTORE_TO_PASSWORD, and for a Sentinel
KVSTORE_TO_SENTINEL_USER and KVSTORE_TO_SENTINEL_PASSWORD.
`
	case "demo":
		return `Runs a real cluster on this machine until Ctrl-C. Each node is a process.
  --nodes N    number of nodes (default 3, at most 16)
  --wan TIME   two data centres with this round trip between them, up to 400ms.
               Each has three nodes and writes at local_quorum with primaries
               of its own
  --port P     port of the first node (default 7001); the others follow. Other
               ports are at +10000 (gossip), +11000 (RPC) and +12000 (admin).
               At +100 each node appears as a single Redis. 0 uses free ports
  --dir DIR    directory for the data, which a later demo can use again. The
               default is a temporary directory that is deleted at the end
Settings (--section.key=value) apply to all nodes. With --cluster.profile=redis
the nodes act as one Redis.
`
	case "status":
		return `Asks the node with the configured admin.listen, or --admin.listen=HOST:PORT.
  --level   prints one line for rolling restarts. The exit code is 1 while a
            node is down or the answering node lacks data. Wait for 0 before
            you restart the next node
  --hot     prints the busiest keys and partitions of the cluster
  --top N   number of keys and partitions (default 10)
  --json    prints JSON
`
	case "health":
		return `Asks the node with the configured admin.listen, or --admin.listen=HOST:PORT. If it
does not serve requests, the command prints the reason, and the exit code is 1.
`
	case "repair":
		return `Works through any node: the one with the configured admin.listen, or
--admin.listen=HOST:PORT.
  --partition P   repairs one partition instead of all
  --forget-lost   accepts the loss of records that are damaged on all replicas.
                  Until then, reads of their keys fail
  --json          prints JSON
`
	case "ring":
		return `Asks the node with the configured admin.listen, or --admin.listen=HOST:PORT.
  --partitions   prints the slots and replicas of each partition
  --json         prints JSON
`
	case "cluster":
		return `Works through any node: the one with the configured admin.listen, or
--admin.listen=HOST:PORT. NODE is a name or an ID.
  status              shows the members and the progress of transfers; --watch
                      repeats this until all transfers are done
  plan                shows the effect of a commit of the joining nodes. With
                      --decommission NODE, --remove NODE [--lose],
                      --replace OLD=NEW, --weight NODE=W, --prefer NODE,...,
                      --replication N|DC=N,...
                      it shows the effect of these changes together; --joining
                      includes the joining nodes. No data moves
  commit              makes the changes that plan shows, with the same flags.
                      --epoch E rejects them if the ring has changed since
  abort               cancels transfers that are planned or copying. Switched ones
                      continue. Nodes without data are joining again, and a change
                      of the number of replicas is reverted
  decommission NODE   moves the data of a node away; then the node leaves and stops
  remove NODE         removes a dead node that will not return. Other nodes are
                      filled from the remaining replicas. --lose also removes the
                      last replica of a partition, which then starts empty
  replace OLD NEW     moves OLD's partitions to NEW, which must have joined
  weight NODE W       changes the share of a node relative to others; 0 is none
  replication N       changes the number of replicas. DC=N,DC=N,... sets it for
                      each data centre; other data centres then hold no data
  prefer NODE,...     makes the first living node of this order the primary of all
                      its partitions, which speeds up scripts. No data moves.
                      prefer local gives each data centre its own primaries for
                      writes at local levels; nodes may follow, as in local,e1,w1.
                      prefer none divides the primaries by weight again
  double              divides each partition into two halves with the same replicas,
                      so that more nodes can share them. No data moves until the
                      next commit. This cannot be undone
  move-pause          pauses all transfers
  move-resume         continues them
  recover --force     forms a new cluster of the nodes that this one can reach,
                      after the loss of the majority. All other nodes are removed
  finalize            ends an upgrade: the nodes may write new formats, and cannot
                      go back to the previous release
Commands that move data print their plan and ask for confirmation; --yes confirms.
--json prints JSON.
`
	case "backup":
		return `Asks a node for a checkpoint of all its data while it serves clients: the node
with the configured admin.listen, or --admin.listen=HOST:PORT. DIR is an absolute
path on the node's machine, to a new or empty directory. On the same disk as
storage.dir the backup needs little space at first, but it is lost with the disk.
So copy it elsewhere. The output has the epoch and the hash of the ring. Backups
can restore a whole cluster only if both are equal. --json prints JSON.
  -          writes a tar archive to standard output instead, and the summary to
             standard error
  --cluster  with -: puts all members that are up into the archive. Use it to
             restore a cluster: backups of single nodes can tear transactions
A REPOSITORY is s3://BUCKET/PREFIX, or a directory that all nodes have. The
settings backup.s3_* name the server and the keys.
  --cluster REPOSITORY  each node uploads the files that the repository lacks.
                        After an interruption the same command sends the rest
    --dc=NAME           only the nodes of this data centre
    --new-lineage       accepts a repository that has backups of another cluster
                        with the same name
  drop-flushed          deletes what all nodes keep to undo FLUSHALL and FLUSHDB
These need no running node:
  list REPOSITORY       prints the backups; --json prints JSON
  verify BACKUP         reads a repository, a directory, an archive or - (standard
                        input), and fails if a restore would fail or give CORRUPT
    --backup, --before, --lineage, --dc  only the backup that restore would choose
    --quick             only compares the names and sizes in a repository
  prune REPOSITORY --keep=14d  deletes older backups, but not the newest one of
                        each lineage
    --forget=ID         also that of a former lineage
`
	case "restore":
		return `Copies a backup to storage.dir, which must be new or empty, and verifies all
files. Without --all the node returns to its running cluster, which repairs its
data. BACKUP is a directory or an archive, and - reads an archive from standard
input. With --all, or from an archive of several nodes, it takes the part of
node.name. A checkpoint flushed-TIME within storage.dir replaces the data there.
From a REPOSITORY, s3://BUCKET/PREFIX or a directory, it takes the newest backup,
and asks if that is unclear. After an interruption the same command continues.
  --backup=N     the backup with this sequence in kvstore backup list
  --lineage=ID   the last backup of this lineage
  --before=TIME  the last backup up to 14:03 (today), "2030-01-31 14:03" (both
                 local time), or 2030-01-31T14:03:00Z
  --dc=NAME      the last backup of this data centre alone
  --all=WORD     restores a cluster without any running node, from backups of all
                 nodes. Use the same word for all nodes, and another one for each
                 restore
  --accept-damage  takes a backup whose tables were damaged before it was made
  --ring=BACKUP  for --all, if the backups have different rings: the backup of
                 another node with the latest ring
  --statefulset=NAME  for --all in the pods NAME-0, NAME-1, ...: a pod that the
                 backup lacks stays empty, and NAME-0 takes a backup of a single
                 node with any other name
storage.dir and cluster.name are those of the configuration (--config FILE, or
--storage.dir=DIR and --cluster.name=NAME).
`
	case "storage":
		return `  check [DIR]         verifies all data in a directory and lists the damage; the
                      exit code is 1 if there is any. It takes a backup too
  repair [DIR]        makes a damaged directory usable again and lists the losses.
                      It deletes nothing: damaged files move to DIR/quarantine.
                      Other replicas serve reads of the lost data until they have
                      filled it
    --forget-lost     accepts the loss, on a node without other replicas
  inspect [FILE|DIR]  prints a table, a log, a manifest or the tables of a directory
    --keys            with the keys of all records
    --blocks          with the blocks of a table
Without DIR, the directory is storage.dir of the configuration (--config FILE, or
--storage.dir=DIR). For check and repair, no node may run on the directory.
`
	case "config":
		return `Prints each setting with its value and origin. If there are errors, it prints one
line for each, and the exit code is 1. kvstore config redis.conf prints the same
configuration as TOML, with its passwords.
`
	}
	return ""
}

func runHelp(s *shell, args []string) error {
	if len(args) > 1 {
		return usageError("help: one command at a time")
	}
	if len(args) == 1 {
		return helpOn(s.stdout, args[0])
	}
	fmt.Fprint(s.stdout, "kvstore: a leaderless key-value store that speaks the Redis protocol\n\nusage: kvstore COMMAND [flags]\n\n")
	table := tabwriter.NewWriter(s.stdout, 0, 0, 2, ' ', 0)
	for _, c := range commands() {
		fmt.Fprintf(table, "  %s\t%s\n", c.name, c.summary)
	}
	if err := table.Flush(); err != nil {
		return err
	}
	_, err := fmt.Fprint(s.stdout, "\nkvstore help COMMAND describes a command; kvstore help config lists all settings.\n"+
		"If the cluster has users, set KVSTORE_USER and KVSTORE_PASSWORD for commands that ask a node.\n")
	return err
}

func helpOn(out io.Writer, name string) error {
	for _, c := range commands() {
		if c.name != name {
			continue
		}
		fmt.Fprintf(out, "kvstore %s: %s\n\nusage: kvstore %s %s\n", c.name, c.summary, c.name, c.usage)
		if text := details(name); text != "" {
			fmt.Fprint(out, "\n", text)
		}
		if name == "config" {
			fmt.Fprint(out, "\nAll settings with their defaults:\n\n", config.Example())
		}
		return nil
	}
	return usageError(fmt.Sprintf("help: unknown command %q", name))
}
