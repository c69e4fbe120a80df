package node_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"kvstore/cluster/op"
	"kvstore/server/command"
)

type awaited chan struct{}

func (a awaited) Complete(*op.Request) { a <- struct{}{} }

// BenchmarkCollection runs commands on a collection that a number of the first command have filled.
// "?" stands for a random number.
func BenchmarkCollection(b *testing.B) {
	for _, bench := range [][]string{
		{"rpush k xxx", "rpush k xxx", "lpop k"},
		{"rpush k xxx", "lrange k 0 99"},
		{"hset k ? xxx", "hset k ? xxx"},
		{"hset k ? xxx", "hget k ?"},
		{"zadd k ? ?", "zadd k ? ?", "zpopmin k"},
	} {
		for _, size := range []int{10, 100_000} {
			b.Run(fmt.Sprint(strings.Join(bench[1:], ","), "/", size), func(b *testing.B) {
				n, table, done := alone(b), command.NewTable(), make(awaited, 1)
				var commands []func()
				for _, text := range bench {
					words := strings.Fields(text)
					r := &op.Request{Op: table.Lookup([]byte(words[0])).Op, Proto: 2, Key: []byte("k"), Args: bytes.Fields([]byte(text)), Done: done}
					commands = append(commands, func() {
						for i, word := range words {
							if word == "?" {
								r.Args[i] = strconv.AppendInt(r.Args[i][:0], 1e12+rand.Int64N(2*int64(size)), 10)
							}
						}
						n.Requests.Submit(r)
						n.Requests.EndTurn()
						if <-done; r.Err != nil {
							b.Fatal(r.Err)
						}
					})
				}
				for range size {
					commands[0]()
				}
				b.ReportAllocs()
				for i := 0; b.Loop(); i++ {
					commands[1+i%(len(commands)-1)]()
				}
			})
		}
	}
}
