package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"kvstore/cluster"
	"kvstore/cluster/node/backup/repository"
	"kvstore/server/admin"
)

// upload runs kvstore backup --cluster REPOSITORY.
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
		b.Time.Format(repository.TimeFormat), approxSize(b.Bytes), plural(b.Files, "file"), approxSize(u.Bytes), u.Seconds, placeText(b.Sequence, b.Lineage))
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

// upload implements admin.Uploader.
func (b backer) upload(ctx context.Context, q admin.UploadRequest, progress func(admin.Upload)) (admin.Upload, error) {
	began := time.Now()
	var mu sync.Mutex
	last := admin.Upload{Step: "sum"} // guarded by mu
	stored, sent, err := b.node.BackUpTo(ctx, cluster.RepositoryBackup{
		Location: q.Repository, DC: q.DC, NewLineage: q.NewLineage,
		Progress: func(step string, bytes, total int64) {
			mu.Lock()
			defer mu.Unlock()
			last = admin.Upload{Step: step, Bytes: bytes, TotalBytes: total}
			progress(last)
		},
		Waiting: func(reason string) {
			mu.Lock()
			defer mu.Unlock()
			last.Waiting = reason
			progress(last)
		},
	})
	if err != nil {
		return admin.Upload{}, err
	}
	return admin.Upload{Done: true, Bytes: sent, TotalBytes: stored.Bytes(), Seconds: time.Since(began).Seconds(), Backup: storedOf(stored)}, nil
}

func storedOf(b *repository.Backup) *admin.StoredBackup {
	out := &admin.StoredBackup{Time: b.Time(), Cluster: b.Parts[0].Cluster, Lineage: b.Lineage(), Sequence: b.Sequence,
		DC: b.DC, Absent: b.Absent, Minority: b.Minority, Bytes: b.Bytes()}
	for _, m := range b.Parts {
		out.Nodes, out.Files = append(out.Nodes, m.Node), out.Files+len(m.Files)
	}
	slices.Sort(out.Nodes)
	return out
}
