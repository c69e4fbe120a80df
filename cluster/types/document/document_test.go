package document

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"reflect"
	"strings"
	"testing"
)

// outcome returns the result of fn, or its error.
func outcome(fn func(w *Work) []byte) (text string, ok bool) {
	if err := Try(func() { text = string(fn(new(Work))) }); err != nil {
		return err.Error(), false
	}
	return text, true
}

// expect checks whole results, and the beginnings of errors.
func expect(t *testing.T, cases map[string]string, fn func(w *Work, input []byte) []byte) {
	t.Helper()
	for input, want := range cases {
		got, ok := outcome(func(w *Work) []byte { return fn(w, []byte(input)) })
		if got != want && (ok || !strings.HasPrefix(got, want)) {
			t.Errorf("%.80s\n got %.200s\nwant %.200s", input, got, want)
		}
	}
}

func nested(levels int) string { return strings.Repeat("[", levels) + strings.Repeat("]", levels) }

var texts = map[string]string{
	` { "b" : [ 1 , true , null ] , "a" : { } } `:                      `{"b":[1,true,null],"a":{}}`,
	`[1.0,1E2,-0,0.00001,0.000001,1.5e16]`:                             `[1.0,100.0,-0.0,0.00001,1e-6,1.5e16]`,
	`[-9223372036854775808,18446744073709551615,18446744073709551616]`: `[-9223372036854775808,18446744073709551615,1.8446744073709552e19]`,
	`"\u00e4\/\ud83d\ude00\u000a\u0001\\"`:                             `"ä/😀\n\u0001\\"`,
	`[{"a":1,"b":2,"\u0061":{"c":3,"c":4}}]`:                           `[{"a":{"c":4},"b":2}]`,
	nested(MaxDepth):                                                   nested(MaxDepth),
	nested(MaxDepth + 1):                                               "a JSON document may have 128 levels: recursion limit exceeded, at byte 128",
	``:                                                                 "invalid JSON at byte 0",
	`{"a":x}`:                                                          "invalid JSON at byte 5",
	`[1}`:                                                              "invalid JSON at byte 2",
	`[1`:                                                               "invalid JSON at byte 2",
	`1 2`:                                                              "invalid JSON at byte 2",
	"\"\xff\"":                                                         "invalid JSON at byte 1",
	`[1e999]`:                                                          "the number is out of range: numeric overflow, at byte 6",
}

func TestParse(t *testing.T) { expect(t, texts, (*Work).Parse) }

var binaries = map[string]string{
	"a3616201616183f5f6206163f93c00": `{"b":1,"a":[true,null,-1],"c":1.0}`,
	"bf61619f01ffff":                 `{"a":[1]}`,
	"82d84d44feff0001d84541ff":       string(ErrCBOR),
	"82d84d44feff0001d84041ff":       `[[-2,256],[255]]`,
	"d85544cdcc8c3f":                 `[1.1]`,
	"82d85442003eda0001000042c03f":   `[[1.5],[1.5]]`,
	"9bffffffffffffffff":             string(ErrCBOR),
	"a10102":                         "invalid JSON",
	"f97e00":                         string(ErrNumber),
	strings.Repeat("81", 200):        string(ErrDepth),
}

func TestParseCBOR(t *testing.T) {
	expect(t, binaries, func(w *Work, input []byte) []byte {
		data, _ := hex.AppendDecode(nil, input)
		return w.ParseCBOR(data)
	})
}

const sample = `{"n":[0,1,2,3,4],"a-b":"]\\","p":[{"id":1,"t":"Äb"},{"id":2.0,"t":"cd","o":{"x":1,"y":[2]}}],"o":{"y":[2.0],"x":1},"it's":2}`

var paths = map[string]string{
	`$.n[1,-1,9,1]`:                     `[1,4,1]`,
	`n[1:4:2]`:                          `[1,3]`,
	`.n.[::-2]`:                         `[4,2,0]`,
	`$.a-b`:                             `["]\\"]`,
	`$['it\'s', "no"]`:                  `[2]`,
	`$..id`:                             `[1,2.0]`,
	`$.o.*`:                             `[[2.0],1]`,
	`$.n[?@ > 3 || !(@ >= 1)]`:          `[0,4]`,
	`$.p[?(@.o == $.o && @.id == 2)].t`: `["cd"]`,
	`$.p[?!@.o].id`:                     `[1]`,
	`$.p[?@.t =~ '(?i)^äB'].id`:         `[1]`,
	`$.p[?match(@.t,'c')||search(@.t,'.b')].t`: `["Äb"]`,
	`$.p[?length(@.t) == count(@.*)].id`:       `[1]`,
	`$.p[?value(@..x) < 2].t`:                  `["cd"]`,
	`$.n[01]`:                                  "invalid JSON path at byte 6",
	`$.n[`:                                     "invalid JSON path at byte 4",
	`n.`:                                       "invalid JSON path at byte 2",
	`$.n[-9,99999999999999999999]`:             `[0]`,
	`$.p[?@.o.* == 1].t`:                       `["cd"]`,
	`$.p[?@.* != 1].t`:                         `["cd"]`,
	`$.p[?@.* =~ '^c'].id`:                     `[2.0]`,
	`$.p[?@.id >= $.n[2:]].t`:                  `["cd"]`,
	`$.p[?@.x == @.y || @.x >= @.y || @.o <= @.o].t`:      `[]`,
	`$.p[?@.x != @.y && false < true && null >= null].id`: `[1,2.0]`,
	`$[?match(@,'a') == 1]`:                               "invalid JSON path at byte 19",
	`$[?` + strings.Repeat("(", 200):                      "invalid JSON path at byte 131: expected at most 128 levels",
}

func selectIn(text string) func(*Work, []byte) []byte {
	return func(w *Work, path []byte) []byte {
		w.Open([]byte(text))
		return w.AppendArray(nil, w.Select(w.ParsePath(path)))
	}
}

func TestPaths(t *testing.T) { expect(t, paths, selectIn(sample)) }

func TestLimitsOfPaths(t *testing.T) {
	expect(t, map[string]string{
		"$" + strings.Repeat("..*", 9):    string(ErrWork),
		"$" + strings.Repeat("[0,0]", 60): string(ErrWork),
		"$..[?@..[?@..[?@..[?@..x]]]]":    string(ErrWork),
		strings.Repeat(".a", MaxPath):     "a JSON path may have 16 KiB",
	}, selectIn(nested(MaxDepth)))
	expect(t, map[string]string{"$.*": string(ErrMatches)}, selectIn("[0"+strings.Repeat(",0", MaxMatches)+"]"))
	expect(t, map[string]string{
		"$[?@=~'(a?){1000}b']":                 string(ErrWork),
		"$[0" + strings.Repeat(",0", 64) + "]": string(ErrReply),
	}, selectIn(`["`+strings.Repeat("a", 1<<20)+`"]`))
}

func TestLongQuestionsGetMoreWork(t *testing.T) {
	record := `{"id":7,"name":"name 7","mail":"user7@example.com","a":{"x":1,"y":2}},`
	expect(t, map[string]string{
		"$[?" + strings.Repeat("@.id==1||", 50) + "@.id==0].id":             "[0]",
		`$[?@.mail=~"^[a-z0-9._-]{1,64}@[a-z0-9.-]{1,255}$" && @.id==0].id`: "[]",
	}, selectIn("["+strings.Repeat(record, 10_000)+`{"id":0}]`))
}

// FuzzParse compares with the standard library, which also takes invalid UTF-8.
func FuzzParse(f *testing.F) {
	for text := range texts {
		f.Add([]byte(text))
	}
	for text := range binaries {
		data, _ := hex.DecodeString(text)
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		outcome(func(w *Work) []byte { return w.ParseCBOR(text) })
		input := bytes.Clone(text)
		compact, ok := outcome(func(w *Work) []byte { return w.Parse(input) })
		if !bytes.Equal(input, text) {
			t.Fatalf("the text has become %q", input)
		}
		if !ok {
			return
		}
		var want, got any
		if json.Unmarshal(text, &want) != nil || json.Unmarshal([]byte(compact), &got) != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("the compact text is %s", compact)
		}
		expect(t, map[string]string{compact: compact}, func(w *Work, text []byte) []byte { return w.Parse(w.Format(text, Layout{Newline: []byte("\n")})) })
	})
}

// FuzzPath checks that any edit of the matches of any path leaves compact text.
func FuzzPath(f *testing.F) {
	for path := range paths {
		f.Add([]byte(sample), []byte(path), byte(len(path)))
	}
	f.Fuzz(func(t *testing.T, text, path []byte, how byte) {
		edited, ok := outcome(func(w *Work) []byte {
			var edits []Edit
			w.Open(w.Parse(text))
			for _, n := range w.Select(w.ParsePath(path)) {
				switch {
				case how%3 == 0 && !n.IsRoot():
					edits = append(edits, Remove(n, n))
				case how%3 == 1 && KindOf(w.Value(n)) == Array:
					edits = append(edits, w.Insert(n, int(how%4), []byte("[],1")))
				case how%3 == 2:
					edits = append(edits, w.Replace(n, w.Merge(w.Value(n), w.text)))
				}
			}
			edited, _ := w.Apply(edits)
			return edited
		})
		if ok {
			expect(t, map[string]string{edited: edited}, (*Work).Parse)
		}
	})
}

func TestRounds(t *testing.T) {
	for text, want := range map[string]bool{
		`[1.50, 1E2, -0, 0.0e9, 100000000000000000000, 18446744073709551615, 0.1, "0.12345678901234567890"]`: false,
		`{"a":[18446744073709551617]}`: true, `0.10000000000000001`: true, `1e-400`: true, `[1, `: false,
	} {
		if Rounds([]byte(text)) != want {
			t.Errorf("%s: want %v", text, want)
		}
	}
}

// IsRoot reports whether the node is the whole document.
func (n Node) IsRoot() bool { return n.depth == 0 }
