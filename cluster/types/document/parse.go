package document

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"io"
	"sync"
)

// tokens is the memory of one parse.
type tokens struct {
	jsontext.Decoder
	input bytes.Buffer // the decoder reads it without a copy
}

var tokenPool = sync.Pool{New: func() any { return new(tokens) }}

const (
	// parseSteps is the cost of parsing a byte.
	parseSteps = 4
	// nameMemory is about what the decoder keeps of a name, to notice a second one.
	nameMemory = 48
	// pooledText is the length of the longest text whose decoder is kept.
	pooledText = 64 << 10
)

// Parse returns the compact form of a JSON text, in new memory. Of members with one name, the last value holds,
// in the place of the first.
func (w *Work) Parse(text []byte) []byte {
	if len(text) > MaxText {
		panic(ErrSize)
	}
	w.allowed += stepsPerByte * len(text)
	w.spend(parseSteps * len(text))
	w.reserve(2*len(text) + nameMemory*bytes.Count(text, []byte(`":`)))
	compact, err := makeCompact(text, false)
	if errors.Is(err, jsontext.ErrDuplicateName) {
		if compact, err = makeCompact(text, true); err == nil {
			compact = w.appendUnique(nil, compact)
		}
	}
	if at, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		Abort("invalid JSON at byte %d: %v", at.ByteOffset, at.Err)
	} else if err != nil {
		Abort("invalid JSON at byte %d: %v", len(text), io.ErrUnexpectedEOF)
	}
	return compact
}

func makeCompact(text []byte, repeatsNames bool) (out []byte, err error) {
	t := tokenPool.Get().(*tokens)
	t.input = *bytes.NewBuffer(text[:len(text):len(text)])
	t.Reset(&t.input, jsontext.AllowDuplicateNames(repeatsNames))
	out = make([]byte, 0, min(len(text), MaxSize))
	if limit := Try(func() { out, err = t.appendValue(out) }); limit != nil {
		Abort("%v, at byte %d", limit, t.InputOffset())
	}
	if rest := bytes.TrimLeft(text[t.InputOffset():], " \t\r\n"); err == nil && len(rest) > 0 {
		Abort("invalid JSON at byte %d: text after the value", len(text)-len(rest))
	}
	if len(text) <= pooledText {
		tokenPool.Put(t)
	}
	return out, err
}

func (t *tokens) appendValue(out []byte) ([]byte, error) {
	kind := t.PeekKind()
	if kind == '[' || kind == '{' {
		return t.appendContainer(out, byte(kind))
	}
	switch raw, err := t.ReadValue(); {
	case err != nil:
		return nil, err
	case kind == '0':
		out = appendNumber(out, raw)
	case bytes.IndexByte(raw, '\\') >= 0:
		out = AppendQuoted(out, Unquote(raw))
	default:
		out = append(out, raw...)
	}
	return checkSize(out), nil
}

func (t *tokens) appendContainer(out []byte, opening byte) ([]byte, error) {
	if t.StackDepth() == MaxDepth {
		panic(ErrDepth)
	}
	_, err := t.ReadToken()
	out = append(out, opening)
	for i := 0; err == nil && byte(t.PeekKind()) != closing(opening); i++ {
		out, err = t.appendValue(appendSeparator(out, opening, i))
	}
	if err == nil {
		_, err = t.ReadToken()
	}
	return checkSize(append(out, closing(opening))), err
}

func closing(opening byte) byte { return opening + (']' - '[') }

// appendSeparator appends what precedes the name or value with an index in a container.
func appendSeparator(out []byte, opening byte, i int) []byte {
	switch {
	case i == 0:
		return out
	case opening == '{' && i%2 == 1:
		return append(out, ':')
	}
	return append(out, ',')
}

func checkSize(text []byte) []byte {
	if len(text) > MaxSize {
		panic(ErrSize)
	}
	return text
}

// beginMember appends what precedes a value in a container. The name is empty in an array.
func beginMember(out, name []byte) []byte {
	if !isContainer(out[len(out)-1:]) {
		out = append(out, ',')
	}
	if len(name) > 0 {
		out = append(append(out, name...), ':')
	}
	return out
}

// appendUnique appends a value that is compact except for repeated names.
func (w *Work) appendUnique(out, value []byte) []byte {
	if !isContainer(value) {
		return append(out, value...)
	}
	var last map[string][]byte
	if out = append(out, value[0]); KindOf(value) == Object {
		last = w.byName(value)
	}
	for name, member := range w.Members(value) {
		if last != nil {
			member = last[string(name)]
			delete(last, string(name))
		}
		if member != nil {
			out = w.appendUnique(beginMember(out, name), member)
		}
	}
	return append(out, closing(value[0]))
}
