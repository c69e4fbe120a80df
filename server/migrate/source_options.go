package migrate

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"kvstore/resp/client"
)

// The bounds of a sample by MONITOR, which slows the source down.
const (
	sampleTime  = time.Second
	sampleCalls = 50_000
)

// optionsOf collects the keywords in a part of the reply of COMMAND DOCS.
func optionsOf(doc client.Reply) (options []string) {
	for _, arg := range doc.Field("arguments").Items {
		if token := arg.Field("token").Text; isKeyword(token) {
			options = append(options, strings.ToUpper(string(token)))
		}
		options = append(options, optionsOf(arg)...)
	}
	return options
}

// isKeyword reports whether an argument looks like an option.
func isKeyword(arg []byte) bool {
	const longest = 16
	arg = bytes.TrimSuffix(arg, []byte("1")) // as in BITOP DIFF1
	return len(arg) > 1 && len(arg) <= longest && !slices.ContainsFunc(arg, func(b byte) bool { return b|0x20 < 'a' || b|0x20 > 'z' })
}

// compareOptions warns of the options of some commands that only the source has. Its statistics do
// not say which of them the application uses.
func (f *findings) compareOptions(from *source, to *session, commands []string) {
	ask := append([]string{"COMMAND", "DOCS", "ping"}, commands...)
	theirs, err := from.askAll(to.ctx, ask...)
	ours, failed := to.do(ask...)
	if err != nil || failed != nil { // Redis 6 has neither these documents nor such options
		return
	}
	var lines strings.Builder
	for _, name := range commands {
		doc := theirs[0].Field(name)
		if slices.Contains([]string{"server", "connection"}, string(doc.Field("group").Text)) {
			continue
		}
		known := optionsOf(ours.Field(name))
		if lacking := slices.DeleteFunc(optionsOf(doc), func(o string) bool { return slices.Contains(known, o) }); len(lacking) > 0 {
			fmt.Fprintf(&lines, "  %s: %s\n", strings.ToUpper(name), strings.Join(lacking, ", "))
		}
	}
	if lines.Len() > 0 {
		f.warn("make sure that the application does not use these options, which kvstore lacks:\n%s", &lines)
	}
}

// outline returns the name and the first arguments of a call, without those that cannot be options.
func outline(args [][]byte, keys ...key) string {
	const most = 10
	words := []string{fmt.Sprintf("%.40s", strings.ToUpper(string(args[0])))}
	for _, arg := range args[1:min(len(args), most)] {
		if isKeyword(arg) && !slices.ContainsFunc(keys, func(k key) bool { return k.name == string(arg) }) {
			words = append(words, string(arg))
		} else {
			words = append(words, "…")
		}
	}
	return strings.Join(slices.Compact(words), " ")
}

// misfits collects the calls of the application that kvstore refuses. Any goroutine may use it.
type misfits struct {
	parse func(args [][]byte) error
	file  string // keeps lacking; "" for none
	out   io.Writer

	mu      sync.Mutex
	lacking map[string]string // by command, a call that would fail after the switch
	refused refusals          // writes whose keys are verified instead
}

func openMisfits(parse func([][]byte) error, file string, out io.Writer) (*misfits, error) {
	m := &misfits{parse: parse, file: file, out: out, lacking: map[string]string{}, refused: refusals{}}
	if err := readJSON(file, &m.lacking); !errors.Is(err, fs.ErrNotExist) {
		return m, onDisk(err)
	}
	return m, nil
}

// inspect notes a call if kvstore's parser refuses it.
func (m *misfits) inspect(args [][]byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	name := lowerCase(args[0])
	if m.lacking[name] != "" {
		return
	}
	err := m.parse(args)
	if err == nil {
		return
	}
	if m.lacking[name] = fmt.Sprintf("%s: %v", outline(args), err); m.file == "" {
		return
	}
	fmt.Fprintf(m.out, "warning: the application uses a call that kvstore refuses: %s\n", m.lacking[name])
	if err := writeJSON(m.file, m.lacking, true); err != nil {
		fmt.Fprintln(m.out, "warning:", onDisk(err))
	}
}

// refuse notes a unit that the target has refused. It prints the first one of each kind.
func (m *misfits) refuse(unit []command, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	kinds := len(m.refused)
	if m.refused.addUnit(unit, err); len(m.refused) > kinds {
		fmt.Fprintf(m.out, "warning: kvstore has refused a write of %s, so the move compares the key: %v\n", unit[0].subject(), err)
	}
}

// check returns an error if the application uses calls that kvstore lacks. Otherwise it lists the refused writes.
func (m *misfits) check(ignore []string) (string, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	var names, lines []string
	for _, name := range slices.Sorted(maps.Keys(m.lacking)) {
		if !isExcused(name, ignore) {
			names, lines = append(names, name), append(lines, "  "+m.lacking[name])
		}
	}
	switch {
	case len(names) > 0:
		return "", lacks("kvstore", "options that the application uses", lines, names)
	case len(m.refused) > 0:
		return "kvstore has refused these writes, and their keys were compared afterwards:\n" + m.refused.String(), nil
	}
	return "", nil
}

// sample inspects the calls that the masters get for a moment. Only so are the options of reads seen.
func (m *misfits) sample(ctx context.Context, from *source, to *target) error {
	errs := make([]error, len(from.shards))
	var all sync.WaitGroup
	for shard := range from.shards {
		all.Go(func() {
			c, _, err := from.dial(ctx, shard)
			if err == nil {
				defer c.Close()
				_, err = c.Do("MONITOR")
			}
			errs[shard] = err
			defer time.AfterFunc(sampleTime, c.Close).Stop()
			for n := 0; n < sampleCalls && err == nil; n++ {
				var r client.Reply
				r, err = c.Reply()
				if args := monitored(string(r.Text)); len(args) > 1 && to.hasCommand(args) {
					m.inspect(args)
				}
			}
		})
	}
	all.Wait()
	return cmp.Or(errs...)
}

// monitored returns the arguments in a line of MONITOR.
func monitored(line string) (args [][]byte) {
	for _, line, _ = strings.Cut(line, "] "); line != ""; {
		quoted, err := strconv.QuotedPrefix(line)
		if err != nil {
			return nil
		}
		arg, _ := strconv.Unquote(quoted)
		args, line = append(args, []byte(arg)), strings.TrimPrefix(line[len(quoted):], " ")
	}
	return args
}

// hasCommand reports whether the target has the command of a call, and its subcommand if it is a container.
func (t *target) hasCommand(args [][]byte) bool {
	name := lowerCase(args[0])
	if t.commands[name+"|help"] {
		name += "|" + lowerCase(args[1])
	}
	return t.commands[name]
}
