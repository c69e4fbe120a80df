package replica

import (
	"bytes"
	"reflect"
	"slices"
	"testing"

	"kvstore/cluster/ring"
	"kvstore/storage/tally"
)

func payloadOf(effects []sentEffect) []byte {
	payload := appendTokens(nil, len(effects), func(i int) ring.Token { return effects[i].key.Token })
	for i := range effects {
		payload = effects[i].append(payload)
	}
	return payload
}

func sampleEffects() []sentEffect {
	whole := sentEffect{key: Key{0x1234, 2, []byte("k")}, form: formWhole, record: []byte{0xaa, 0xbb}}
	finished := sentEffect{key: Key{7, 0, []byte{}}, form: formFinished, record: []byte("record"), delta: 9, age: 300}
	finished.tally, finished.proof = tally.AppendColumns(nil, 5, 9, 3), []byte("proof")
	return []sentEffect{whole, finished, {key: Key{8, 1, []byte("large")}, form: formFirstPart, record: []byte("part")}}
}

func TestPayloadIsAsDocumented(t *testing.T) {
	if got := payloadOf(sampleEffects()[:1]); string(got) != "\x01\x34\x12\x00\x00\x00\x00\x00\x00\x01\x02\x01k\x02\xaa\xbb" {
		t.Errorf("% x", got)
	}
	want := sampleEffects()
	payload := payloadOf(want)
	if got, err := appendEffects(nil, payload); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%v: got %v, want %v", err, got, want)
	}
	for n := 1; n < len(payload); n++ {
		if _, err := appendEffects(nil, payload[:n]); err == nil {
			t.Errorf("the first %d bytes decode", n)
		}
	}
}

func TestMalformedPayloads(t *testing.T) {
	for name, spoil := range map[string]func(e *sentEffect){
		"token":     func(e *sentEffect) { e.key.Token = ring.TokenEnd },
		"database":  func(e *sentEffect) { e.key.DB = Databases },
		"no form":   func(e *sentEffect) { e.form = 0 },
		"new form":  func(e *sentEffect) { e.form = formFirstPart + 1 },
		"no record": func(e *sentEffect) { e.record = nil },
		"tallies":   func(e *sentEffect) { e.tally = []byte{5} },
	} {
		effects := sampleEffects()
		spoil(&effects[1])
		if _, err := appendEffects(nil, payloadOf(effects)); err == nil {
			t.Errorf("%s: the payload decodes", name)
		}
	}
}

func FuzzPayload(f *testing.F) {
	f.Add(payloadOf(sampleEffects()))
	f.Add([]byte("\x80\x80\x80\x80\x80\x80\x80\x80\x20")) // 8 times this count is 0
	f.Fuzz(func(t *testing.T, payload []byte) {
		tokens := slices.Collect(TokensOf(payload))
		effects, err := appendEffects(nil, payload)
		if err != nil || len(payload) == 0 {
			return
		}
		for i, e := range effects {
			if e.key.Token != tokens[i] || !bytes.HasPrefix(payload[e.recordAt:], e.record) {
				t.Fatalf("effect %d has the token %x of %x, and its record at %d", i, e.key.Token, tokens, e.recordAt)
			}
		}
		if again, err := appendEffects(nil, payloadOf(effects)); err != nil || !reflect.DeepEqual(again, effects) {
			t.Fatalf("%v: %v decode again as %v", err, effects, again)
		}
	})
}
