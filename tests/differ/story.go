package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// story is what a few clients do to a few keys. Its text has parts for the cluster, and one for each key and step:
//
//	setup redis 3 release 7 / cluster idle / key @0 expired small string / 1 plain WATCH @0 / 1 multi GET @0 ; SET @0 x
//
// Each run replaces @ by a new name. See expand for the other abbreviations.
type story struct {
	setup   setup
	cluster condition
	keys    []key // the others are absent
	steps   []step
}

// step is one request of a client.
type step struct {
	client   int // from 1 to maxClients
	spelling string
	calls    [][]string
	// follows says that the client sends it in one pipeline with its step before. Otherwise the client first waits for
	// that reply. The text has a + behind the number of the client.
	follows bool
	// givesUp says that the client waits only briefly for the pipeline that this step begins. The text has a ! there.
	givesUp bool
}

const maxClients = 3

// keyNames returns the keys of all stories. The last one has the slot of the first.
func keyNames() []string { return []string{"@0", "@1", "{@0}2"} }

func (s step) String() string {
	var calls []string
	for _, args := range s.calls {
		calls = append(calls, strings.Join(args, " "))
	}
	client := strconv.Itoa(s.client)
	if s.follows {
		client += "+"
	}
	if s.givesUp {
		client += "!"
	}
	return fmt.Sprintf("%s %s %s", client, s.spelling, strings.Join(calls, " ; "))
}

func (s story) parts() []string {
	parts := []string{s.setup.String(), "cluster " + string(s.cluster)}
	for _, k := range s.keys {
		parts = append(parts, fmt.Sprintf("key %s %s %s %s", k.name, k.state, k.size, k.kind))
	}
	for _, st := range s.steps {
		parts = append(parts, st.String())
	}
	return parts
}

func (s story) String() string { return strings.Join(s.parts(), " / ") }

// parseStory reads the output of story.String.
func parseStory(text string) (s story, err error) {
	s.setup, s.cluster = setup{redisProfile, 3, checked, 0}, idle
	for part := range strings.SplitSeq(text, " / ") {
		if !s.add(strings.Fields(part)) {
			return s, fmt.Errorf("%q is no part of a story", part)
		}
	}
	if !slices.Contains(s.setup.conditions(), s.cluster) {
		return s, fmt.Errorf("%v has no condition %q", s.setup, s.cluster)
	}
	return s, nil
}

// add adds a part, and reports whether it is valid.
func (s *story) add(words []string) bool {
	switch {
	case len(words) == 5 && words[0] == "setup":
		return s.setup.parse(strings.Join(words, " "))
	case len(words) == 2 && words[0] == "cluster":
		s.cluster = condition(words[1])
		return slices.Contains(conditions, s.cluster)
	case len(words) == 5 && words[0] == "key":
		s.keys = append(s.keys, key{words[1], words[2], words[3], words[4]})
		return s.keys[len(s.keys)-1].isValid()
	case len(words) < 3:
		return false
	}
	number, givesUp := strings.CutSuffix(words[0], "!")
	number, follows := strings.CutSuffix(number, "+")
	client, _ := strconv.Atoi(number)
	st := step{client: client, spelling: words[1], follows: follows, givesUp: givesUp}
	for call := range strings.SplitSeq(strings.Join(words[2:], " "), " ; ") {
		st.calls = append(st.calls, strings.Fields(call))
	}
	s.steps = append(s.steps, st)
	how, known := spellings[st.spelling]
	fits := known && (how.several || len(st.calls) == 1)
	return fits && client >= 1 && client <= maxClients
}

// plainStep returns the step of one call.
func plainStep(client int, args ...string) step {
	return step{client: client, spelling: plain, calls: [][]string{args}}
}

// pipelinesOf returns the steps of a client, as it sends them together.
func (s story) pipelinesOf(client int) (pipelines [][]step) {
	for _, st := range s.steps {
		switch last := len(pipelines) - 1; {
		case st.client != client:
		case st.follows && last >= 0:
			pipelines[last] = append(pipelines[last], st)
		default:
			pipelines = append(pipelines, []step{st})
		}
	}
	return pipelines
}

// has reports whether a step has one of the commands.
func (s step) has(names ...string) bool {
	return slices.ContainsFunc(s.calls, func(args []string) bool { return slices.Contains(names, args[0]) })
}

func (s story) has(names ...string) bool {
	return slices.ContainsFunc(s.steps, func(st step) bool { return st.has(names...) })
}

func (s story) hasKeyThatIs(state string) bool {
	return slices.ContainsFunc(s.keys, func(k key) bool { return k.state == state })
}

func (s story) hasOneClient() bool {
	return !slices.ContainsFunc(s.steps, func(st step) bool { return st.client != s.steps[0].client })
}

// hasWord reports whether a word of a call begins with a prefix.
func (s story) hasWord(prefix string) bool {
	return slices.ContainsFunc(s.steps, func(st step) bool {
		return slices.ContainsFunc(slices.Concat(st.calls...), func(word string) bool { return strings.HasPrefix(word, prefix) })
	})
}

func (s story) usesModule() bool {
	isOfModule := func(k key) bool { return k.kind == "json" || k.kind == "filter" }
	return s.hasWord("JSON.") || s.hasWord("BF.") || slices.ContainsFunc(s.keys, isOfModule)
}

// isLarge reports whether a value may need more than one record.
func (s story) isLarge() bool {
	return s.hasWord(longWord) || s.hasWord(lettersWord) || slices.ContainsFunc(s.keys, func(k key) bool { return k.size != small })
}

// waits reports whether the keys of the story take time to reach their states.
func (s story) waits() bool {
	return s.hasKeyThatIs(expired) || s.hasKeyThatIs(lapsed) || s.hasKeyThatIs(onDisk)
}

// Abbreviations keep the text of a story short, and free of spaces and quotes.
const (
	emptyWord   = "(empty)"
	longWord    = "(long)"    // a value that needs several chunks or a page of its own
	payloadWord = "(payload)" // a DUMP of the list a, b
	lettersWord = "letters:"  // with a number: so many letters
)

// longestValue is the size of the longest string, in bytes.
const longestValue = largestLen * bytesPerElement

var allLetters = sync.OnceValue(func() string {
	text, random := make([]byte, longestValue), rand.New(rand.NewPCG(1, 1))
	for i := range text {
		text[i] = 'a' + byte(random.IntN(26))
	}
	return string(text)
})

// letters returns a text that depends only on its length, and does not repeat itself.
func letters(n int) string { return allLetters()[longestValue-min(n, longestValue):] }

// expand returns the arguments that a run with a name sends.
func expand(args []string, name string) []string {
	args = slices.Clone(args)
	for i, word := range args {
		switch word {
		case emptyWord:
			args[i] = ""
		case longWord:
			args[i] = strings.Repeat("long", 700)
		case payloadWord:
			args[i] = listPayload
		default:
			args[i] = strings.ReplaceAll(word, "@", name)
			if digits, ok := strings.CutPrefix(word, lettersWord); ok {
				n, _ := strconv.ParseUint(digits, 10, 31) // anything else is no letter
				args[i] = letters(int(n))
			}
		}
	}
	return args
}

const listPayload = "\x12\x01\x02\x0d\x0d\x00\x00\x00\x02\x00\x81\x61\x02\x81\x62\x02\xff\x0a\x00\x68\xeb\x0a\x89\x13\x41\xbb\xb1"
