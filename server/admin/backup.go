package admin

import (
	"context"
	"net/http"
	"time"
)

// Backer writes backups of the node.
type Backer interface {
	// StartBackup starts a backup to a directory on the node's machine. Its error is one line with
	// the reason.
	StartBackup(dir string) error
	// LastBackup returns the state of the running backup or the last one.
	LastBackup() Backup
}

// Backup is the response of GET and POST /v1/backup.
type Backup struct {
	Known      bool      `json:"known"` // there was a backup since the node started
	Running    bool      `json:"running"`
	Error      string    `json:"error,omitempty"`
	Dir        string    `json:"dir,omitempty"`
	Node       string    `json:"node,omitempty"`
	Began      time.Time `json:"began,omitzero"`
	Seconds    float64   `json:"seconds"`
	Files      int       `json:"files"`
	Bytes      int64     `json:"bytes"`       // verified so far
	TotalBytes int64     `json:"total_bytes"` // to be verified
	Epoch      uint64    `json:"epoch"`
	RingHash   string    `json:"ring_hash,omitempty"`
	Transfers  int       `json:"transfers"` // running or planned transfers
	// Absent are the members that an archive of the cluster lacks.
	Absent []string `json:"absent,omitempty"`
}

// BackupRequest is the body of POST /v1/backup.
type BackupRequest struct {
	Dir string `json:"dir"` // absolute path of a new or empty directory
}

// backupRoutes registers /v1/backup.
func backupRoutes(mux router, b Backer) {
	mux.HandleFunc("GET /v1/backup", func(w http.ResponseWriter, _ *http.Request) { reply(w, http.StatusOK, b.LastBackup()) })
	mux.HandleFunc("POST /v1/backup", func(w http.ResponseWriter, r *http.Request) {
		var body BackupRequest
		if !readBody(w, r, &body) {
			return
		}
		if err := b.StartBackup(body.Dir); err != nil {
			reply(w, http.StatusConflict, problem{err.Error()})
			return
		}
		reply(w, http.StatusOK, b.LastBackup())
	})
}

// StartBackup sends POST /v1/backup.
func (c *Client) StartBackup(ctx context.Context, dir string) (Backup, error) {
	var b Backup
	return b, c.post(ctx, "/v1/backup", BackupRequest{dir}, &b)
}

// Backup sends GET /v1/backup.
func (c *Client) Backup(ctx context.Context) (Backup, error) {
	var b Backup
	return b, c.get(ctx, "/v1/backup", &b)
}
