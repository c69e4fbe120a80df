package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"
)

// Uploader backs up the cluster to a repository. Its calls of progress do not overlap, and end before it
// returns. It stops when ctx ends.
type Uploader func(ctx context.Context, q UploadRequest, progress func(Upload)) (Upload, error)

// UploadRequest is the body of POST /v1/backup/repository. The server and the keys of S3 are settings of the
// nodes, and never part of a request.
type UploadRequest struct {
	Repository string `json:"repository"`   // s3://BUCKET/PREFIX, or an absolute path
	DC         string `json:"dc,omitempty"` // only the nodes of this data centre
	// NewLineage lets the cluster use a repository that has the backups of another one with its name.
	NewLineage bool `json:"new_lineage,omitempty"`
}

// Upload is a line of the response of POST /v1/backup/repository.
type Upload struct {
	Step       string  `json:"step,omitempty"`    // "sum" or "send"
	Bytes      int64   `json:"bytes"`             // of the step; in the last line, those that were sent
	TotalBytes int64   `json:"total_bytes"`       // of the step; in the last line, those of the backup
	Waiting    string  `json:"waiting,omitempty"` // the error of the store, for which the backup waits
	Error      string  `json:"error,omitempty"`
	Done       bool    `json:"done,omitempty"`
	Seconds    float64 `json:"seconds,omitempty"`
	// Backup is set when Done is.
	Backup *StoredBackup `json:"backup,omitempty"`
}

// StoredBackup describes a backup in a repository.
type StoredBackup struct {
	Time    time.Time `json:"time"` // no later write is in it
	Cluster string    `json:"cluster"`
	// Lineage is the id of the cluster. Sequence counts the backups of the repository; it is absent from one of 0.4.0
	// until the next backup or prune.
	Lineage  string   `json:"lineage,omitempty"`
	Sequence uint64   `json:"sequence,omitempty"`
	DC       string   `json:"dc,omitempty"`
	Nodes    []string `json:"nodes"`
	Absent   []string `json:"absent,omitempty"`
	// Minority says that it may lack strict writes, or have half of a transaction.
	Minority bool  `json:"minority,omitempty"`
	Files    int   `json:"files"`
	Bytes    int64 `json:"bytes"`
}

func uploadRoute(mux router, upload Uploader) {
	mux.HandleFunc("POST /v1/backup/repository", func(w http.ResponseWriter, r *http.Request) {
		var body UploadRequest
		if !readBody(w, r, &body) {
			return
		}
		control, began := withoutDeadlines(w), false
		line := func(u Upload) {
			began = true
			w.Header().Set("Content-Type", "application/x-ndjson")
			_, _ = json.NewEncoder(patientWriter{w}).Encode(u), control.Flush()
		}
		switch last, err := upload(r.Context(), body, line); {
		case err == nil:
			line(last)
		case began:
			line(Upload{Error: err.Error()})
		default:
			reply(w, http.StatusConflict, problem{err.Error()})
		}
	})
}

// Upload sends POST /v1/backup/repository, and follows the backup to its end.
func (c *Client) Upload(ctx context.Context, q UploadRequest, progress func(Upload)) (Upload, error) {
	patient := *c
	patient.http.Timeout = 0
	body, _ := json.Marshal(q) // cannot fail for this type
	response, err := patient.send(ctx, http.MethodPost, "/v1/backup/repository", body)
	if err != nil {
		return Upload{}, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return Upload{}, c.failure(response)
	}
	for lines := json.NewDecoder(response.Body); ; {
		var u Upload
		switch err := lines.Decode(&u); {
		case err != nil:
			return u, nodeError(fmt.Sprintf("the node has ended during the backup (%v); the same command continues it", err))
		case u.Error != "":
			return u, nodeError(u.Error)
		case u.Done && u.Backup != nil:
			return u, nil
		}
		progress(u)
	}
}
