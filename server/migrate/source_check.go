package migrate

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"kvstore/resp/client"
)

// operatorCommands are commands of operators, replicas and Sentinels, which no application needs.
// A container stands for all its subcommands.
var operatorCommands = strings.Fields(`psync sync replconf replicaof slaveof failover save bgsave bgrewriteaof backup debug
	cluster config latency memory module acl lolwut migrate pfdebug pfselftest commandlog function|list client|capa client|maint_notifications`)

// callsOf sums up replies of INFO commandstats.
func callsOf(replies ...client.Reply) map[string]int64 {
	calls := map[string]int64{}
	for _, r := range replies {
		for name, figures := range r.Fields() {
			if n, _ := strconv.ParseInt(property(figures, "calls"), 10, 64); n > 0 {
				calls[strings.ToLower(strings.TrimPrefix(name, "cmdstat_"))] += n
			}
		}
	}
	return calls
}

// isExcused reports whether kvstore may lack a command.
func isExcused(name string, ignore []string) bool {
	return isAmong(name, operatorCommands) || isAmong(name, ignore)
}

// isAmong reports whether a list names a command or its container.
func isAmong(name string, list []string) bool {
	container, _, _ := strings.Cut(name, "|")
	return slices.ContainsFunc(list, func(word string) bool { return strings.EqualFold(word, name) || strings.EqualFold(word, container) })
}

func lacks(server, what string, lines, commands []string) error {
	return fatal{fmt.Errorf("%s lacks %s:\n%s\nif the application can do without them, add --ignore '%s'",
		server, what, strings.Join(lines, "\n"), strings.Join(commands, ","))}
}

// checkCommands returns an error if the source has run commands that the target lacks.
func checkCommands(from *source, to *session, ignore []string) (f findings, err error) {
	replies, err := from.askAll(to.ctx, "INFO", "commandstats")
	if err != nil && !isDenial(err) {
		return f, fmt.Errorf("ask the source which commands it has run: %w", err)
	}
	calls := callsOf(replies...)
	var used, lacking, lines []string
	for _, name := range slices.Sorted(maps.Keys(calls)) {
		switch {
		case isExcused(name, ignore):
		case to.commands[name] && name != "object|idletime": // kvstore has it only to refuse it
			used = append(used, name)
		default:
			lacking, lines = append(lacking, name), append(lines, fmt.Sprintf("  %s: %s", strings.ToUpper(name), counted(calls[name], "call")))
		}
	}
	f.compareOptions(from, to, used)
	if calls["evalsha"]+calls["evalsha_ro"] > 0 {
		f.warn("cached scripts do not move; the application must send a script again after NOSCRIPT, as most clients do")
	}
	f.compareModes(to, used)
	if len(replies) == 0 || slices.ContainsFunc(replies, func(r client.Reply) bool { return len(callsOf(r)) == 0 }) {
		f.addGap(gapUnchecked, "the commands of the application are not checked, because the source shows no INFO commandstats")
	}
	if len(lacking) > 0 {
		return f, lacks("kvstore", "commands that the source has run since its start or CONFIG RESETSTAT", lines, lacking)
	}
	return f, nil
}

// checkApplication returns an error if the application needs commands that the target lacks, and finds all else in
// which the target differs for it. With copies it first copies what it can.
func (m *mover) checkApplication(to *session, ignore []string, copies bool) (findings, error) {
	f, err := checkCommands(m.from, to, ignore)
	f.compareAppearances(m.from, to.target)
	ofSettings, settingsErr := compareSettings(m.from, to, copies && err == nil)
	ofAccess, accessErr := m.access.review(to, copies && err == nil)
	f.add(ofSettings)
	f.add(ofAccess)
	disabledErr := f.compareDisabled(m.from, to, m.Since)
	return f, cmp.Or(err, settingsErr, accessErr, disabledErr)
}

// compareModes finds a gap if the source has run transactions or scripts, and the target may tear them.
func (f *findings) compareModes(to *session, used []string) {
	isAtomic := func(name string) bool { return slices.Contains([]string{"exec", "eval", "evalsha", "fcall"}, name) }
	if !slices.ContainsFunc(used, isAtomic) {
		return
	}
	if r, _ := to.do("CONFIG", "GET", "replication.mode"); string(r.Item(1).Text) != "strict" {
		f.addGap(gapSloppy, "the source runs transactions or scripts, and kvstore does not report strict mode. When a node fails, they can then take effect "+
			"in part or twice; run kvstore cluster profile redis")
	}
}

// compareAppearances warns if the target would turn a single server into a cluster. No default does that.
func (f *findings) compareAppearances(from *source, to *target) {
	if !from.appearsClustered && to.clustered {
		f.warn("%s appears as a Redis Cluster, and the source does not. Software that asks can then use other names for its keys, "+
			"as JuiceFS does; set server.appear = \"single\", or give the application the address of server.listen_single", to.address.Host)
	}
}

// librariesOf reads the reply of FUNCTION LIST WITHCODE: the code by the name.
func librariesOf(r client.Reply) map[string]library {
	all := map[string]library{}
	for _, one := range r.Items {
		fields := map[string]string{}
		for i := 0; i+1 < len(one.Items); i += 2 {
			fields[string(one.Items[i].Text)] = string(one.Items[i+1].Text)
		}
		all[fields["library_name"]] = library(fields["library_code"])
	}
	return all
}

func isUnknown(err error) bool { return err != nil && strings.Contains(err.Error(), "unknown command") }

// libraries returns the libraries of all shards by name.
func (s *source) libraries(ctx context.Context) (map[string]library, error) {
	replies, err := s.askAll(ctx, "FUNCTION", "LIST", "WITHCODE")
	if isUnknown(err) { // Redis 6
		replies, err = nil, nil
	}
	all := map[string]library{}
	for _, r := range replies {
		maps.Copy(all, librariesOf(r))
	}
	return all, err
}

// warnOfLibraries returns a warning for each library that copyLibraries would delete or refuse. That function reports errors.
func warnOfLibraries(from *source, to *session) (warnings string) {
	r, _ := to.do("FUNCTION", "LIST", "WITHCODE")
	have := librariesOf(r)
	if len(have) == 0 {
		return ""
	}
	want, err := from.libraries(to.ctx)
	for _, name := range slices.Sorted(maps.Keys(have)) {
		switch {
		case err != nil, want[name] == have[name]:
		case want[name] != "" && to.dbs.isOne:
			warnings += fmt.Sprintf("warning: kvstore has the library %q with other code, and keeps it; the move ends only with --skip\n", name)
		case want[name] == "" && !to.dbs.isOne:
			warnings += fmt.Sprintf("warning: only kvstore has the library %q, so the end of the move deletes it; load it into the source to keep it\n", name)
		}
	}
	return warnings
}

// copyLibraries makes the libraries of the target those of the source, or refuses them.
func copyLibraries(from *source, to *session, refused refusals) error {
	want, err := from.libraries(to.ctx)
	if err != nil || !to.commands["function|load"] {
		for _, l := range want {
			refused.add(errLibraries, l)
		}
		return err
	}
	r, err := to.do("FUNCTION", "LIST", "WITHCODE")
	if err != nil {
		return err
	}
	return to.doAll(to.dbs.libraryChanges(librariesOf(r), want, refused))
}

// libraryChanges returns the commands that turn some libraries into others. Libraries belong to no database, so for one
// database they are only added.
func (s Selection) libraryChanges(have, want map[string]library, refused refusals) (commands [][]string) {
	for name := range have {
		if want[name] == "" && !s.isOne {
			commands = append(commands, []string{"FUNCTION", "DELETE", name})
		}
	}
	for name, l := range want {
		switch {
		case have[name] == l:
		case have[name] != "" && s.isOne:
			refused.add(errNameTaken, l)
		default:
			commands = append(commands, loadLibrary(l))
		}
	}
	return commands
}
