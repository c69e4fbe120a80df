package cli

import (
	"fmt"
	"io"
	"slices"
	"strings"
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

Common settings; kvstore help config lists all of them:
  --cluster.profile=NAME         of a new cluster: redis, redis-cluster, dynamo
  --cluster.join=HOST:PORT,...   the gossip addresses of other nodes
  --cluster.secret=TEXT          the same on all nodes; better in the file
  --node.name=NAME               unique in the cluster
  --server.listen=HOST:PORT      the address for clients
  --server.requirepass=TEXT      their password; better in the file
  --storage.dir=DIR              where the data is kept
  --admin.listen=HOST:PORT       the address of the console and the metrics
`
	case "import":
		return `PATH is an RDB file, an append-only file, or the directory appendonlydir, of
Redis 6 or newer, or of Valkey. The command reads all of it before it writes.
  --check        only reads, and lists the keys and what kvstore cannot take
  --db FROM[:TO] loads only database FROM, as TO, and touches no other
  --replace      accepts a target with keys, and overwrites those of the file
  --skip         leaves out what kvstore cannot take
  --accept values  loads values that kvstore cannot keep exactly
` + addressHelp
	case "move":
		return `Copies a running Redis, Valkey, Redis Cluster or kvstore, and follows its writes
by PSYNC or CLIENT TRACKING. A source with neither, such as Kvrocks, is copied as
with --scan. After an interruption the same command continues. --from may name a
Sentinel.
  --master NAME    chooses one of the masters of that Sentinel
  --check          only tries what the move needs, says which way applies, and
                   lists the commands and options in use that kvstore lacks
  --ignore A,B     starts or finishes although kvstore lacks these commands, or
                   some of their options
  --accept A,B     passes --check or finishes although the target differs in
                   these ways. A refusal prints the names
  --db FROM[:TO]   moves only database FROM, as TO, and touches no other. Users
                   and libraries are only added. finish still pauses all
                   databases of the source
  --replace        accepts a target with keys, and flushes it
  --skip           leaves out the keys that kvstore cannot take
  --scan           copies once, and ends; the writers must be stopped
  --dir DIR        for the snapshot and the stream (default kvstore-move)
  --json           prints the progress as JSON
` + addressHelp + `For the source these are KVSTORE_FROM_USER and KVSTORE_FROM_PASSWORD. A Sentinel
with another login than its master takes KVSTORE_FROM_SENTINEL_USER and
KVSTORE_FROM_SENTINEL_PASSWORD.
`
	case "export":
		return `Writes all keys to a file that Redis and Valkey load. It is a snapshot only if
the writers are stopped. Without --from it asks the node of the configuration.
With --valkey the file has expiring fields in the format of Valkey 9, not of Redis.

With --to it makes a running Redis, Valkey or Redis Cluster equal instead, and
prints "safe to switch". --to may name a Sentinel. If it names kvstore, this is
kvstore move.
  --follow         keeps that server current while the application writes, until
                   kvstore move finish. After an interruption the same command
                   continues
  --replace        accepts a target with keys, and overwrites or deletes them.
                   A later write of another client there ends the export
  --skip           leaves out the keys that the target cannot take
--db, --master, --ignore, --accept, --dir and --json are those of kvstore move.
--db applies to a file too.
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
               At +100 each node appears as a single Redis. At +200 it answers
               as a Sentinel, or elsewhere if that is taken. 0 uses free ports
  --dir DIR    directory for the data, which a later demo can use again. The
               default is a temporary directory that is deleted at the end
Settings (--section.key=value) apply to all nodes. They act as one Redis. Clients
of Redis Cluster need --cluster.profile=redis-cluster.
`
	case "status":
		return `Asks the node with the configured admin.listen, or --admin.listen=HOST:PORT.
  --in-sync   prints one line for rolling restarts. The exit code is 1 while a
              node is down, the answering node lacks data, or the cluster
              cannot spare some node. Wait for 0 before you restart the next
              node
  --hot       prints the busiest keys and partitions of the cluster
  --top N     number of keys and partitions (default 10)
  --json      prints JSON
`
	case "health":
		return `Asks the node with the configured admin.listen, or --admin.listen=HOST:PORT. If it
does not serve requests, the command prints the reason, and the exit code is 1.
`
	case "repair":
		return `Works through any node: the one with the configured admin.listen, or
--admin.listen=HOST:PORT.
  --partition P   repairs one partition instead of all
  --forget-lost   accepts the loss of records that are damaged on all replicas,
                  or may be lost on most. Until then, reads of their keys fail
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
Commands that move data print their plan and ask for confirmation; --yes confirms.
--json prints JSON.
`
	case "backup":
		return `Backs up the cluster while it serves clients, with every acknowledged write. It
asks the node with the configured admin.listen, or --admin.listen=HOST:PORT.
A REPOSITORY is s3://BUCKET/PREFIX, or the absolute path of a directory that all
nodes have. The settings backup.s3_* name the server and the keys. Each node
uploads the files that the repository lacks. After an interruption the same
command sends the rest. --json prints JSON.
  -              writes a tar archive to standard output instead, and the summary
                 to standard error
  --dc=NAME      only the nodes of this data centre
  --new-lineage  accepts a repository that has backups of another cluster with
                 the same name
  --node         saves only the copy of that node, which may lack writes. DIR is
                 a new or empty directory on its machine. On the disk of
                 storage.dir the backup needs little space at first, but is lost
                 with the disk. So copy it elsewhere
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
  --accept-single-nodes  for --all: takes a backup of kvstore backup --node. The
                 cluster can then lack writes, or have half of a transaction
  --ring=BACKUP  for --all, if the backups have different rings: the backup of
                 another node with the latest ring
  --statefulset=NAME  for --all in the pods NAME-0, NAME-1, ...: a pod that the
                 backup lacks stays empty, and NAME-0 takes a backup of a single
                 node with any other name
storage.dir and cluster.name are those of the configuration (--config FILE, or
--storage.dir=DIR and --cluster.name=NAME).
`
	case "storage":
		return `Without DIR, the directory is storage.dir of the configuration (--config FILE, or
--storage.dir=DIR).
`
	case "config":
		return `kvstore config redis.conf prints that configuration as TOML, with its passwords.
`
	}
	return ""
}

func runHelp(s *shell, args []string) error {
	if len(args) > 0 {
		return helpOn(s.stdout, strings.Join(args, " "))
	}
	fmt.Fprint(s.stdout, "kvstore: a distributed key-value store that speaks the Redis protocol\n\nusage: kvstore COMMAND [flags]\n\n")
	table := tabwriter.NewWriter(s.stdout, 0, 0, 2, ' ', 0)
	for _, c := range commands() {
		fmt.Fprintf(table, "  %s\t%s\n", c.name, c.summary)
	}
	if err := table.Flush(); err != nil {
		return err
	}
	_, err := fmt.Fprint(s.stdout, "\nkvstore help COMMAND describes a command; kvstore help config lists all settings.\n"+
		"If the cluster has users, set KVSTORE_USER and KVSTORE_PASSWORD for commands that ask a node.\n"+
		"Commands read the file of --config or KVSTORE_CONFIG, or else ./"+defaultFile+", or else\n"+
		packageFile+". Only kvstore server never takes that one by itself.\n")
	return err
}

// examples returns the arguments of kvstore that show a command at work.
func examples() map[string]string {
	return map[string]string{
		"server":  "server --storage.dir=data",
		"demo":    "demo --cluster.profile=redis-cluster",
		"status":  "status --hot --top 5",
		"health":  "health --admin.listen=127.0.0.1:9121",
		"ring":    "ring --partitions",
		"repair":  "repair --partition 0",
		"cluster": "cluster status",
		"backup":  "backup s3://backups/shop",
		"restore": "restore s3://backups/shop --before=14:03",
		"import":  "import dump.rdb --to 127.0.0.1:6379",
		"move":    "move --from redis://old.example:6379 --to 127.0.0.1:6379",
		"export":  "export dump.rdb",
		"storage": "storage check /var/lib/kvstore",
		"config":  "config redis.conf",
		"version": "version",
		"help":    "help cluster prefer",
	}
}

// findTopic returns the help of a command or a subcommand.
func findTopic(name string) (topic, bool) {
	all := topics()
	for _, c := range commands() {
		all = append(all, topic{c.name, c.usage, c.summary, details(c.name), examples()[c.name]})
	}
	if i := slices.IndexFunc(all, func(t topic) bool { return t.name == name }); i >= 0 {
		return all[i], true
	}
	return topic{}, false
}

// asksForHelp returns the subcommand whose help a command line asks for, as "cluster prefer --help" does.
func asksForHelp(args []string) (name string, asks bool) {
	if len(args) < 3 {
		return "", false
	}
	name = args[0] + " " + args[1]
	_, isTopic := findTopic(name)
	return name, isTopic && slices.ContainsFunc(args, isHelpFlag)
}

func isHelpFlag(arg string) bool { return arg == "-h" || arg == "-help" || arg == "--help" }

func helpOn(out io.Writer, name string) error {
	t, found := findTopic(name)
	if !found {
		return usageError(fmt.Sprintf("help: unknown command %q", name))
	}
	fmt.Fprintf(out, "kvstore %s: %s\n\nusage: kvstore %s\n", name, t.summary, strings.TrimSpace(name+" "+t.usage))
	if t.details != "" {
		fmt.Fprint(out, "\n", t.details)
	}
	if err := listSubcommands(out, name); err != nil {
		return err
	}
	fmt.Fprintf(out, "\nexample: kvstore %s\n", t.example)
	if command, _, isSubcommand := strings.Cut(name, " "); isSubcommand {
		fmt.Fprintf(out, "\nkvstore help %s says what holds for all its subcommands.\n", command)
	} else if name == "config" {
		fmt.Fprint(out, "\nAll settings with their defaults:\n\n", config.Example())
	}
	return nil
}

func listSubcommands(out io.Writer, command string) error {
	table, heading := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0), "\nSubcommands, which take --help too:\n"
	for _, t := range topics() {
		if name, isOwn := strings.CutPrefix(t.name, command+" "); isOwn {
			fmt.Fprintf(table, "%s  %s\t%s\n", heading, name, t.summary)
			heading = ""
		}
	}
	return table.Flush()
}
