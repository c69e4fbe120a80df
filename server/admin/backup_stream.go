package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"
)

const (
	// outcomeTrailer follows an archive, with its Backup as JSON.
	outcomeTrailer = "Kvstore-Backup"
	// archiveStall is how long the reader of an archive may pause.
	archiveStall = 10 * time.Minute
)

// Archiver writes a backup of the node, or of all members, as a tar archive. It calls open before the
// first byte.
type Archiver func(ctx context.Context, cluster bool, open func() io.Writer) (Backup, error)

// ArchiveRequest is the body of POST /v1/backup/archive.
type ArchiveRequest struct {
	Cluster bool `json:"cluster"`
}

// patientWriter renews the deadline of a response with each write.
type patientWriter struct{ http.ResponseWriter }

func (w patientWriter) Write(p []byte) (int, error) {
	_ = http.NewResponseController(w.ResponseWriter).SetWriteDeadline(time.Now().Add(archiveStall)) // the write reports a closed connection
	return w.ResponseWriter.Write(p)
}

// withoutDeadlines lets a backup take as long as it takes. A client that has gone ends the request's context. If the
// deadlines cannot be lifted, the backup ends with an error at the first of them.
func withoutDeadlines(w http.ResponseWriter) *http.ResponseController {
	control := http.NewResponseController(w)
	_, _ = control.SetReadDeadline(time.Time{}), control.SetWriteDeadline(time.Time{})
	return control
}

func archiveRoute(mux router, archive Archiver) {
	mux.HandleFunc("POST /v1/backup/archive", func(w http.ResponseWriter, r *http.Request) {
		var body ArchiveRequest
		if !readBody(w, r, &body) {
			return
		}
		withoutDeadlines(w)
		began := false
		b, err := archive(r.Context(), body.Cluster, func() io.Writer {
			began = true
			w.Header().Set("Content-Type", "application/x-tar")
			w.Header().Set("Trailer", outcomeTrailer)
			return patientWriter{w}
		})
		if err != nil && !began {
			reply(w, http.StatusConflict, problem{err.Error()})
			return
		}
		if err != nil {
			b.Error = err.Error()
		}
		outcome, _ := json.Marshal(b) // cannot fail for this type
		w.Header().Set(outcomeTrailer, string(outcome))
	})
}

// Archive sends POST /v1/backup/archive, and copies the archive to w.
func (c *Client) Archive(ctx context.Context, cluster bool, w io.Writer) (b Backup, err error) {
	patient := *c
	patient.http.Timeout = 0
	response, err := patient.send(ctx, http.MethodPost, "/v1/backup/archive", fmt.Appendf(nil, `{"cluster": %t}`, cluster))
	if err != nil {
		return b, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return b, c.failure(response)
	}
	if _, err = io.Copy(w, response.Body); err == nil {
		err = json.NewDecoder(strings.NewReader(response.Trailer.Get(outcomeTrailer))).Decode(&b)
	}
	if err != nil {
		b.Error = err.Error()
	}
	if b.Error != "" {
		return b, nodeError("the archive is incomplete, so delete it: " + b.Error)
	}
	return b, nil
}
