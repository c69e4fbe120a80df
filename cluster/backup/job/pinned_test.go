package job

import (
	"encoding/json"
	"testing"
	"time"

	"kvstore/tests/pinned"
)

// These tests pin the JSON that a node sends. Those of package node send the same requests, and pin the answers.

func checkPinned(t *testing.T, bodies map[string]any) {
	p := pinned.Open(t)
	for name, body := range bodies {
		b, _ := json.Marshal(body)
		p.Check(name, b)
	}
}

func TestPinned020Backups(t *testing.T) {
	checkPinned(t, map[string]any{
		"begin": stagedRequest{Step: "begin", ID: 5},
		"read":  stagedRequest{Step: "read", ID: 5, File: "ring", Offset: 8},
	})
}

func TestPinned040Backups(t *testing.T) {
	checkPinned(t, map[string]any{
		"begin an upload": stagedRequest{Step: "begin", ID: 5, Repository: "/r"},
		"reach":           backupsRequest{Step: "reach", ID: 5, Repository: "/r", Holder: "h"},
		"progress":        uploadProgress{Bytes: 1, Total: 2, Done: true},
		"succeeded":       backupsRequest{Step: "succeeded", At: time.Unix(1e9, 0).UTC()},
		"drop":            backupsRequest{Step: "drop"},
	})
}

func TestPinned050Backups(t *testing.T) {
	checkPinned(t, map[string]any{"progress and sum of a backup": []any{uploadProgress{Waiting: "why"}, knownTable{IsChecked: true}}})
}
