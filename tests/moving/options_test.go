package moving

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"kvstore/resp/client"
	"kvstore/tests/commands"
	"kvstore/tests/need"
	"kvstore/tests/process"
)

var optionRounds = flag.Int("options", 40, "the rounds of TestOptionsOfRedis8, with 100 calls each")

// newerForms use the options of Redis 8; see commands.Generator.Collection.
const newerForms = `XADD s KEEPREF|DELREF|ACKED? MAXLEN,member|MINID,member? next f v
XADD s next f v
XADD s next f v
XTRIM s MAXLEN|MINID member KEEPREF|DELREF|ACKED
XTRIM s DELREF|ACKED MAXLEN|MINID ~ member
XGROUP CREATE s g|h 0 MKSTREAM
XREADGROUP GROUP g|h c|d COUNT,2? NOACK? STREAMS s >|>|0
XREADGROUP GROUP g|h c|d COUNT,2? CLAIM 0|3600000 NOACK? STREAMS s >|>|>|0
XDELEX s|s|none|x KEEPREF|DELREF|ACKED? IDS 1,member|2,member,member|2,member|0,1 ACKED?
XACKDEL s|s|s|x g|h KEEPREF|DELREF|ACKED? IDS 1,member|3,member,member,member|1,what
XNACK s g|h SILENT|FAIL|FATAL IDS 1,member|3,member,member,member|2,member RETRYCOUNT,member? FORCE?
XACK s g|h member member
XCLAIM s g|h c|d 3600000 member member JUSTID?
XAUTOCLAIM s g|h c|d 3600000 0 COUNT,2?
XPENDING s g|h -,+,99|IDLE,3600000,-,+,99|-,+,99,c?
XRANGE s - +
SETRANGE x|y|z 0|1|1023|3000 abc|UVW|?!
BITOP DIFF|DIFF1|ANDOR|ONE x|y|z x|y|z|none x|y|z|none? x|y|z|z|s?
MGET x y z
ZADD p|q score member score member
ZUNION|ZINTER 3 p p|q q|none WEIGHTS,score,2,score? AGGREGATE COUNT AGGREGATE,MAX? WITHSCORES
ZUNIONSTORE|ZINTERSTORE p 2 p q AGGREGATE COUNT`

// Random calls get the same replies here and from each server that has XNACK.
func TestOptionsOfRedis8(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	eachServer(t, func(t *testing.T, program string) {
		theirs := startRedis(t, program, "")
		if !theirs.has("xnack") {
			return
		}
		ours := dial(t, process.Single(t).Client)
		for round := range *optionRounds {
			compareRound(t, commands.Generator{Random: rand.New(rand.NewPCG(uint64(round), 0))}, ours, theirs.conn)
		}
	})
}

func compareRound(t *testing.T, g commands.Generator, ours, theirs conn) {
	var history []string
	call, next := strings.Fields("DEL s x y z p q"), 0
	for range 100 {
		if i := slices.Index(call, "next"); i > 0 {
			next++
			call[i] = fmt.Sprint(next)
		}
		got, _ := ours.Do(call...) // errors are compared as replies
		want, _ := theirs.Do(call...)
		if history = append(history, strings.Join(call, " ")); timeless(got) != timeless(want) {
			t.Fatalf("after\n%s\n got %.400s\nwant %.400s", strings.Join(history, "\n"), timeless(got), timeless(want))
		}
		call = g.Collection(g.Any(strings.Split(newerForms, "\n")), next+2)
	}
}

// timeless formats a reply without the idle times of entries.
func timeless(r client.Reply) string {
	if r.Kind != '*' {
		return fmt.Sprintf("%c%d%q", r.Kind, r.Int, r.Text)
	}
	var items []string
	for i, item := range r.Items {
		if len(r.Items) == 4 && i == 2 && item.Kind == ':' {
			item.Int = min(item.Int, 0)
		}
		items = append(items, timeless(item))
	}
	return fmt.Sprint(items)
}
