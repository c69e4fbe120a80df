//go:build linux

package main

import (
	"context"
	"fmt"
)

// documentKeys is few enough that the writes of the first workloads reach every key.
const documentKeys = 1000

// order returns a document of 1 KiB with 53 members. The one that the workloads use comes last.
func order() string {
	text := `{"id":1` + keyDigits + `,"paid":true,"items":[`
	for i := range 12 {
		text += fmt.Sprintf(`{"sku":"A-%04d","name":"article %d","count":%d,"price":%d.95},`, 37*i, i, i%3+1, 10+i)
	}
	text, end := text[:len(text)-1]+`],"note":"`, `","views":0}`
	return text + noise(1024-len(text)-len(end)) + end
}

func onDocuments(command, prefix string, args ...string) program {
	return program{replies: 1, keys: documentKeys, request: request(append([]string{command, prefix + keyDigits}, args...)...)}
}

// documentStages compare the commands on a document with SET and GET of the same text.
func documentStages() []stage {
	var s stage
	for _, name := range []string{"SET 1 KiB", "JSON.SET", "GET 1 KiB", "JSON.GET", "JSON.GET path", "JSON.NUMINCRBY"} {
		s.workloads = append(s.workloads, workload{name, 16}, workload{name, 1})
	}
	return []stage{s}
}

// startWithModules is startSizes without Redis, whose packages lack the modules.
func (b *bench) startWithModules(ctx context.Context, dir string) ([]target, error) {
	targets, err := b.startSizes(ctx, dir)
	if err != nil {
		return targets, err
	}
	targets[0].close()
	return targets[1:], nil
}
