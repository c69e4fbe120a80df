package configured

import (
	"cmp"
	"strings"
	"testing"
)

// model is three nodes with one entry. A value is a letter. "-" is a file without the entry.
type model struct {
	isUser        bool
	files, memory [3]string
	isDown        [3]bool
	cluster       uint64
	last          majority
	stored        string
}

func (m *model) start(node int, value string) {
	m.files[node], m.isDown[node] = value, false
	m.memory[node] = cmp.Or(m.memory[node], value)
	f := facts{value: value, last: m.last, cluster: m.cluster, isUser: m.isUser, isDefault: value == "-",
		isEdited: m.memory[node] != value, isStored: m.stored != "", isForAll: true}
	r := new(round)
	for i, file := range m.files {
		switch {
		case m.isDown[i]:
			r.Silent++
		case m.isUser && file == "-":
			r.Answers = append(r.Answers, nil)
		case m.memory[i] != file:
			r.Answers = append(r.Answers, map[string]string{"": file, editedPrefix: ""})
		default:
			r.Answers = append(r.Answers, map[string]string{"": file})
		}
	}
	f.count = r.count("", value)
	d := decision{next: m.last}
	if !m.isUser || value != "-" {
		d = decide(f)
	} else if f.holders+f.silent == 0 {
		d.next = m.last.dropped(1)
	}
	if m.last = d.next; d.verdict == replace {
		m.stored = value
	}
	if !d.isOpen {
		m.memory[node] = value
	}
}

// play takes steps: "1b" starts node 1 with b, "1!" stops it, "1?" also empties its disk, "=x" is a command, and "R"
// restores all nodes.
func (m *model) play(steps string) {
	for step := range strings.FieldsSeq(steps) {
		switch node, rest := int(step[0]-'0'), step[1:]; {
		case step == "R":
			m.cluster, m.isDown = m.cluster+1, [3]bool{true, true, true}
		case step[0] == '=':
			m.stored = rest
		case rest == "?":
			m.isDown[node], m.memory[node] = true, ""
		case rest == "!":
			m.isDown[node] = true
		default:
			m.start(node, rest)
		}
	}
}

func TestPrecedenceInEveryOrderOfThreeStarts(t *testing.T) {
	const founded, rolled = "0a 1a 2a =x ", "0a 1a 2a 0b 1b 2b "
	// starts has the file of each node. user is what a user comes to, if that is not what a setting does.
	for name, c := range map[string]struct{ before, starts, want, user string }{
		"restarts after a command":      {founded, "aaa", "x", ""},
		"one edit":                      {founded, "baa", "x", ""},
		"one empty file":                {founded, "-aa", "x", ""},
		"a bad file is corrected":       {founded + "0b", "aaa", "x", ""},
		"bad files, one at a time":      {founded + "0b 0a 1b", "aaa", "x", ""},
		"three different edits":         {founded, "bcd", "x", ""},
		"two edits":                     {founded, "bba", "b", ""},
		"a rolling edit":                {founded, "bbb", "b", ""},
		"an edit while all are down":    {founded + "0! 1! 2!", "bbb", "b", ""},
		"a command after the majority":  {founded + "0b 1b =y", "bbb", "y", ""},
		"an edit is taken back":         {rolled, "aaa", "a", ""},
		"likewise, while one is down":   {rolled + "0a 0! 1a", "aab", "a", ""},
		"all files lose the entry":      {founded, "---", "-", "x"},
		"a late node":                   {founded + "2! 0b 1b 0c 1c", "ccb", "c", ""},
		"a late node after a removal":   {founded + "2! 0- 1-", "--b", "-", "x"},
		"new disks with new files":      {founded + "0? 1?", "bba", "b", ""},
		"new disks with old files":      {rolled + "0? 1?", "aab", "b", ""},
		"new disks with empty files":    {founded + "0? 1?", "--a", "x", ""},
		"a restore with old files":      {rolled + "R", "aaa", "b", ""},
		"a restore with new files":      {rolled + "R", "ccc", "c", ""},
		"an edit after a restore":       {rolled + "R 0b 1b 2b", "aaa", "a", ""},
		"one node has the entry":        {"0a 1- 2- =x", "b--", "x", "b"},
		"likewise, and another is down": {"0a 1- 2- =x 2!", "b--", "x", "b"},
		"an old file after a removal":   {founded + "0- 1- 2- =y", "a--", "y", ""},
		"a removal is taken back":       {founded + "0- 1- 2- =y", "aa-", "a", ""},
		"a new value after a removal":   {founded + "0- 1- 2- =y", "b--", "y", "b"},
		"the only file has it again":    {"0a 1- 2- 0- =y", "a--", "y", "a"},
		"no memo yet":                   {"=x", "baa", "x", ""},
	} {
		for _, order := range [][3]int{{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}} {
			for _, isUser := range []bool{false, true} {
				m, want := model{isUser: isUser, isDown: [3]bool{true, true, true}}, c.want
				if isUser && c.user != "" {
					want = c.user
				}
				m.play(c.before)
				for _, node := range order {
					m.start(node, c.starts[node:node+1])
				}
				if m.stored != want {
					t.Errorf("%s, in the order %v, a user %v: %q is stored, want %q", name, order, isUser, m.stored, want)
				}
			}
		}
	}
}

func TestPlaceOfAnOrigin(t *testing.T) {
	for origin, want := range map[string]string{"default": "", "--cache.policy": "--cache.policy", "a:1.toml:12": "a:1.toml"} {
		if got := placeOf(origin); got != want {
			t.Errorf("%s: %q, want %q", origin, got, want)
		}
	}
}

func TestSilentVotersKeepADroppedUser(t *testing.T) {
	for _, c := range []struct {
		holders, most, silent int
		want                  bool
	}{{3, 3, 0, false}, {3, 3, 1, false}, {2, 3, 1, false}, {1, 1, 1, false}, {2, 2, 1, true}, {3, 3, 2, true}} {
		if got := (majority{Holders: c.holders, MostHolders: c.most}).mayBeKeptBy(c.silent); got != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
}
