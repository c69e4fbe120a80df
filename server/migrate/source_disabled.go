package migrate

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// guardedInKvrocks are the dangerous commands that Kvrocks has. It lacks many others of the version that it reports.
var guardedInKvrocks = strings.Fields("client config debug eval evalsha flushall flushdb keys monitor script shutdown")

// ofProviders are the commands on the server itself that managed services keep to themselves. These all refuse replicas.
var ofProviders = strings.Fields("BGREWRITEAOF BGSAVE CONFIG DEBUG MIGRATE PSYNC REPLCONF REPLICAOF SAVE SHUTDOWN SLAVEOF SYNC")

// newestCompared is the newest Redis whose commands the tests have listed. A later one may lack a command that only its
// documentation has, without any setting.
const newestCompared = "8.8.0"

// compareDisabled finds the commands that the target runs, and that the source lacks although its version has them.
func (f *findings) compareDisabled(from *source, to *session, since map[string]string) error {
	names, err := expectedCommands(from, to, since)
	if err != nil {
		return unlessDenied(f, err)
	}
	replies, err := from.askAll(to.ctx, append([]string{"COMMAND", "INFO"}, names...)...)
	if err != nil {
		return unlessDenied(f, err)
	}
	var disabled []string
	for i, name := range names {
		for _, r := range replies {
			if r.Item(i).Kind != '*' {
				disabled = append(disabled, strings.ToUpper(name))
				break
			}
		}
	}
	const text = "the source has renamed or turned off commands that kvstore runs; list them in server.disabled_commands: %s"
	isOwnChoice := func(name string) bool {
		return !slices.Contains(ofProviders, name) || !slices.Contains(disabled, "PSYNC")
	}
	if slices.ContainsFunc(disabled, isOwnChoice) {
		f.addGap(gapDisabled, text, strings.Join(disabled, ", "))
	} else if len(disabled) > 0 { // the owner of the target now has the rights of that provider
		f.warn(text, strings.Join(disabled, ", "))
	}
	return nil
}

// withoutLimitsOfProvider returns the rules of a user without those by which a managed service keeps ofProviders.
func withoutLimitsOfProvider(rules []string) []string {
	if !slices.Contains(rules, "-psync") {
		return rules
	}
	return slices.DeleteFunc(slices.Clone(rules), func(rule string) bool {
		name, isLimit := strings.CutPrefix(rule, "-")
		return isLimit && slices.Contains(ofProviders, strings.ToUpper(name))
	})
}

// unlessDenied turns the denial of a question about commands into a gap.
func unlessDenied(f *findings, err error) error {
	if !isDenial(err) {
		return err
	}
	f.addGap(gapDisabled, "kvstore may run commands that the source has turned off, because they cannot be listed: %v", err)
	return nil
}

// expectedCommands returns the commands of the target that the source has unless they are turned off.
func expectedCommands(from *source, to *session, since map[string]string) ([]string, error) {
	if from.isKvrocks {
		return slices.DeleteFunc(slices.Clone(guardedInKvrocks), func(name string) bool { return !to.commands[name] }), nil
	}
	replies, err := from.askAll(to.ctx, "INFO", "server")
	if err != nil {
		return nil, err
	}
	newest := replies[0].Fields()["redis_version"]
	if isNewer(newest, newestCompared) {
		newest = newestCompared
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(since)), func(name string) bool {
		isUnlisted := name == "quit" // Redis 6 runs it, but COMMAND lacks it
		return isUnlisted || !to.commands[name] || isNewer(since[name], newest)
	}), nil
}

// isNewer compares two versions such as 7.2.4.
func isNewer(version, other string) bool {
	return slices.CompareFunc(strings.Split(version, "."), strings.Split(other, "."), func(a, b string) int {
		x, _ := strconv.Atoi(a)
		y, _ := strconv.Atoi(b)
		return cmp.Compare(x, y)
	}) > 0
}
