package compat

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvstore/tests/lab"
	"kvstore/tests/need"
	"kvstore/tests/process"
)

var (
	codeBlock   = regexp.MustCompile("(?ms)^```(\\w*)\n(.*?)^```")
	demoCommand = regexp.MustCompile("`(?:kvstore|go run \\.) demo((?: --[\\w.]+=[\\w-]+)*)`")
	prompt      = regexp.MustCompile(`(?m)^127\.0\.0\.1:700([1-3])(?:\[\d+\])?(?:\(TX\))?> (.*)\n`)
	placeholder = regexp.MustCompile(`<\w+>`)
)

// block is a code block of a page.
type block struct {
	language, text string
	demo           []string // the match of the last demoCommand before the block, or nil
}

func blocksOf(t *testing.T, file string) (blocks []block) {
	t.Helper()
	content, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	page := string(content)
	for _, at := range codeBlock.FindAllStringSubmatchIndex(page, -1) {
		b := block{language: page[at[2]:at[3]], text: page[at[4]:at[5]]}
		if demos := demoCommand.FindAllStringSubmatch(page[:at[0]], -1); demos != nil {
			b.demo = demos[len(demos)-1]
		}
		blocks = append(blocks, b)
	}
	return blocks
}

// TestManual types the sessions of all pages, and runs the recipes. Each page finds empty clusters.
func TestManual(t *testing.T) {
	need.Machine(t, "the clients of tests/install")
	// Not parallel: the level "all" needs nodes that answer promptly.
	demos := map[string][]*process.Node{"": process.Cluster(t, 3)} // by the flags in the command
	t.Run("recipes", func(t *testing.T) { runRecipes(t, "recipes.md", 4, demos[""]) })
	t.Run("cart", func(t *testing.T) { runRecipes(t, "cart.md", 1, demos[""]) })

	// The pages for operators come last, because they create a user.
	pages, typed := []string{"../../README.md"}, 0
	for _, folder := range []string{"start", "use", "reference", "operate"} {
		found, _ := filepath.Glob("../../docs/" + folder + "/*.md") // fails only for a bad pattern
		pages = append(pages, found...)
	}
	for _, page := range pages {
		r := reader{terminals: map[*process.Node]*terminal{}, values: map[string]string{}}
		used := map[string]bool{}
		for _, b := range blocksOf(t, page) {
			if b.language != "redis" {
				continue
			}
			if b.demo == nil || demos[b.demo[1]] == nil {
				t.Fatalf("%s does not say which demo its sessions use", page)
			}
			r.play(t, page, b.text, demos[b.demo[1]])
			used[b.demo[1]] = true
			typed++
		}
		for _, at := range r.terminals {
			at.Close()
		}
		for flags := range used {
			process.Dial(t, demos[flags][0].Client).Expect("FLUSHALL", "OK")
		}
	}
	if typed < 20 {
		t.Errorf("found only %d sessions", typed)
	}
}

// runRecipes runs each program of a page with the ports of the nodes, and compares its output with the next block.
func runRecipes(t *testing.T, page string, least int, nodes []*process.Node) {
	blocks := blocksOf(t, "../../docs/use/"+page)
	if len(blocks) < 2*least || len(blocks)%2 != 0 {
		t.Fatalf("the page has %d blocks", len(blocks))
	}
	var ports []string
	for i, n := range nodes {
		_, port, _ := net.SplitHostPort(n.Client)
		ports = append(ports, strconv.Itoa(7001+i), port)
	}
	for i := 0; i < len(blocks); i += 2 {
		source, got := strings.NewReplacer(ports...).Replace(blocks[i].text), ""
		if blocks[i].language == "python" {
			got = run(t, source, python(t, "")[0], "-")
		} else { // node finds the clients from its working directory
			got = run(t, source, "env", "--chdir=node", node(t, "")[0], "--input-type=module")
		}
		if want := blocks[i+1].text; got != want {
			t.Errorf("%s\nprints:\n%s\nand the page shows:\n%s", blocks[i].text, got, want)
		}
	}
	process.Dial(t, nodes[0].Client).Expect("FLUSHALL", "OK")
}

// reader types the sessions of one page, with a redis-cli for each node.
type reader struct {
	terminals map[*process.Node]*terminal
	history   []*terminal       // the last one of each block
	values    map[string]string // of placeholders such as <id>, from the replies
}

type terminal struct {
	net.Conn
	in *bufio.Reader
}

// play types the commands of a block, and compares the replies. A command without a reply still waits. A
// block that begins with a reply returns to the terminal of the last block but one.
func (r *reader) play(t *testing.T, page, text string, nodes []*process.Node) {
	t.Helper()
	var at *terminal
	replies := prompt.Split(text, -1)
	if replies[0] != "" {
		at = r.history[len(r.history)-2]
		r.expect(t, page, at, replies[0])
	}
	for i, typed := range prompt.FindAllStringSubmatch(text, -1) {
		at = r.terminalOf(t, nodes[typed[1][0]-'1'])
		command := placeholder.ReplaceAllStringFunc(typed[2], func(name string) string { return r.values[name] })
		if _, err := fmt.Fprintf(at, "%s\r\n", command); err != nil { // the server splits it as redis-cli does
			t.Fatal(err)
		}
		if replies[i+1] != "" {
			r.expect(t, page+": "+command, at, replies[i+1])
		}
	}
	r.history = append(r.history, at)
}

func (r *reader) terminalOf(t *testing.T, n *process.Node) *terminal {
	if r.terminals[n] == nil {
		c := process.Dial(t, n.Client).Conn
		_ = c.SetDeadline(time.Now().Add(lab.Patience)) // a read reports a closed connection
		r.terminals[n] = &terminal{c, bufio.NewReader(c)}
	}
	return r.terminals[n]
}

// expect compares the next reply of a terminal with the page, and notes the values of placeholders.
func (r *reader) expect(t *testing.T, where string, at *terminal, want string) {
	t.Helper()
	reply, err := lab.ReadReply(at.in)
	if err != nil {
		t.Fatalf("%s: %v", where, err)
	}
	got := display(reply, "")
	found := regexp.MustCompile("^" + placeholder.ReplaceAllString(regexp.QuoteMeta(want), `(\S+)`) + "$").FindStringSubmatch(got)
	if found == nil {
		t.Errorf("%s\nreplies:\n%sand the page shows:\n%s", where, got, want)
		return
	}
	for i, name := range placeholder.FindAllString(want, -1) {
		r.values[name] = found[i+1]
	}
}

// display formats a reply of RESP2 as redis-cli does in a terminal.
func display(r lab.Reply, indent string) string {
	switch {
	case r.Nil:
		return "(nil)\n"
	case r.Error:
		return "(error) " + r.Text + "\n"
	case r.Kind == ':':
		return "(integer) " + r.Text + "\n"
	case r.Kind == '$':
		return strconv.Quote(r.Text) + "\n"
	case r.Kind == '+':
		return r.Text + "\n"
	}
	var text string
	for i, item := range r.Items {
		text += fmt.Sprintf("%s%d) %s", indent, i+1, display(item, indent+"   "))
	}
	return strings.TrimPrefix(text, indent)
}
