package moving

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"kvstore/moving/client"
)

// operatorCommands are commands of operators, replicas and Sentinels, which no application needs.
// A container stands for all its subcommands.
var operatorCommands = strings.Fields(`psync sync replconf replicaof slaveof failover save bgsave bgrewriteaof debug
	cluster config latency memory module acl lolwut migrate pfdebug pfselftest commandlog function|list client|capa client|maint_notifications`)

// checkCommands returns an error if the source has run commands that the target lacks.
func checkCommands(ctx context.Context, from *source, to *target, ignore []string, out io.Writer) error {
	replies, err := from.askAll(ctx, "INFO", "commandstats")
	if err != nil {
		return fmt.Errorf("ask the source which commands it has run: %w", err)
	}
	calls := map[string]int64{}
	for _, r := range replies {
		for name, figures := range r.Fields() {
			if n, _ := strconv.ParseInt(property(figures, "calls"), 10, 64); n > 0 {
				calls[strings.ToLower(strings.TrimPrefix(name, "cmdstat_"))] += n
			}
		}
	}
	var lacking, lines []string
	for _, name := range slices.Sorted(maps.Keys(calls)) {
		container, _, _ := strings.Cut(name, "|")
		excuses := func(word string) bool { return strings.EqualFold(word, name) || strings.EqualFold(word, container) }
		if !to.commands[name] && !slices.ContainsFunc(operatorCommands, excuses) && !slices.ContainsFunc(ignore, excuses) {
			lacking, lines = append(lacking, name), append(lines, fmt.Sprintf("  %s: %s", strings.ToUpper(name), counted(calls[name], "call")))
		}
	}
	if calls["evalsha"]+calls["evalsha_ro"] > 0 {
		fmt.Fprintln(out, "warning: cached scripts do not move; the application must send a script again after NOSCRIPT, as most clients do")
	}
	if len(lacking) > 0 {
		return fmt.Errorf("kvstore lacks commands that the source has run since its start or CONFIG RESETSTAT:\n%s\nif the application can do without them, add --ignore '%s'",
			strings.Join(lines, "\n"), strings.Join(lacking, ","))
	}
	fmt.Fprintln(out, "kvstore has the commands that the application has used")
	return nil
}

// copyUsers creates the users of the source in the target. It leaves out the default user and the one
// of the move, because another password would lock out their clients. A failure is a warning.
func copyUsers(from *source, to *session, out io.Writer) {
	replies, err := from.askAll(to.ctx, "ACL", "LIST")
	if err != nil {
		fmt.Fprintf(out, "warning: users are not copied: %v\n", err)
		return
	}
	for _, line := range replies[0].Items {
		words := strings.Split(string(line.Text), " ")                                       // ACL SETUSER joins the words of a selector
		words = slices.DeleteFunc(words, func(rule string) bool { return rule == "alldbs" }) // of Valkey; it always holds here
		if len(words) < 2 || words[1] == "default" || words[1] == to.address.User {
			continue
		}
		if _, err := to.do(slices.Concat([]string{"ACL", "SETUSER", words[1], "reset"}, words[2:])...); err != nil {
			fmt.Fprintf(out, "warning: the user %q is not copied: %v\n", words[1], err)
		}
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

// copyLibraries makes the libraries of the target those of the source, or refuses them.
func copyLibraries(from *source, to *session, refused refusals) error {
	replies, err := from.askAll(to.ctx, "FUNCTION", "LIST", "WITHCODE")
	if err != nil && strings.Contains(err.Error(), "unknown command") { // Redis 6
		replies, err = nil, nil
	}
	want := map[string]library{}
	for _, r := range replies {
		maps.Copy(want, librariesOf(r))
	}
	if err != nil || !to.commands["function|load"] {
		for _, l := range want {
			refused.add(errLibraries, l)
		}
		return err
	}
	r, err := to.do("FUNCTION", "LIST", "WITHCODE")
	have := librariesOf(r)
	for name := range have {
		if want[name] == "" {
			_, failed := to.do("FUNCTION", "DELETE", name)
			err = cmp.Or(err, failed)
		}
	}
	for name, l := range want {
		if have[name] != l {
			_, failed := to.do(loadLibrary(l)...)
			err = cmp.Or(err, failed)
		}
	}
	return err
}
