package cli

import (
	"context"
	"fmt"
	"strings"

	"kvstore/cluster/backup/repository"
	"kvstore/server/admin"
	"kvstore/server/admin/phrase"
	"kvstore/storage/plural"
)

// upload runs kvstore backup REPOSITORY.
func (s *shell) upload(client *admin.Client, addr string, q admin.UploadRequest, asJSON bool) error {
	p, steps := s.newMeter(), map[string]string{"sum": "read new files", "send": "sent"}
	u, err := client.Upload(context.Background(), q, func(u admin.Upload) {
		if u.Waiting != "" {
			p.showWait(u.Waiting)
		} else {
			p.showBytes(steps[u.Step], u.Bytes, u.TotalBytes)
		}
	})
	if p.clear(); err != nil {
		return requestError(addr, err)
	} else if asJSON {
		return writeJSON(s.stdout, u)
	}
	b := u.Backup
	_, err = fmt.Fprintf(s.stdout, "%s: %s at %s, %v in %s; sent %v in %.1fs%s\n", q.Repository, strings.Join(b.Nodes, ", "),
		b.Time.Format(repository.TimeFormat), phrase.Size(b.Bytes), plural.Of(b.Files, "file"), phrase.Size(u.Bytes), u.Seconds, placeText(b.Sequence, b.Lineage))
	if len(b.Absent) > 0 {
		fmt.Fprintf(s.stdout, "note: the backup lacks %s\n", strings.Join(b.Absent, ", "))
	}
	s.noteMinority(b.Minority)
	return err
}

// placeText ends a line on a backup with its place in the repository, if it has one.
func placeText(sequence uint64, lineage string) string {
	if sequence == 0 {
		return ""
	}
	return fmt.Sprintf("; backup %d, lineage %s", sequence, lineage)
}

func (s *shell) noteMinority(isMinority bool) {
	if isMinority {
		fmt.Fprintln(s.stderr, "note: other replicas could commit without the nodes of this backup, so it may lack strict writes, or have half of a transaction")
	}
}
