// Package s3 is a repository.Store in a bucket of Amazon S3, or of a server with its protocol.
//
// It keeps to the documented limits of S3: parts of 5 MiB to 5 GiB, 10,000 parts of an object, keys of 1,024
// bytes, and pages of 1,000 entries. Requests are repeated after a broken connection, a server error or SlowDown;
// see repository.Retry. Each part has a Content-MD5, so the server refuses one that was damaged on its way.
//
// No error contains a key. A Store may be used concurrently.
package s3

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"

	"kvstore/cluster/backup/repository"
	"kvstore/storage/budget"
)

const (
	// minPart is the least size of a part that is not the last. A Put holds one part in memory.
	minPart, maxPart = 5 << 20, 5 << 30
	maxParts         = 10_000
	// abortWithin bounds the end of a failed upload. Sweep removes what stays.
	abortWithin = 5 * time.Second
	// tieredFor is the age up to which a new backup uses an object of Intelligent-Tiering. That may archive it after
	// 90 days, so the backup stays readable for 30.
	tieredFor = 60 * 24 * time.Hour
)

// Store implements repository.Store.
type Store struct {
	core           minio.Core
	bucket, prefix string
	keys           *keyring
	wasAccepted    atomic.Bool // a request has succeeded
}

// partSize returns the size of the parts of an object.
func partSize(size int64) int64 { return max(minPart, (size+maxParts-1)/maxParts) }

// Put implements repository.Store.
func (s *Store) Put(ctx context.Context, name string, content io.Reader, size int64) error {
	part := min(partSize(size), size)
	if part > maxPart {
		return fmt.Errorf("%s has %d bytes, which is too large for S3", name, size)
	}
	if err := budget.Await(ctx, int(part)); err != nil {
		return err
	}
	buffer := make([]byte, part)
	if size > part {
		return s.putParts(ctx, name, content, size, buffer)
	}
	if _, err := io.ReadFull(content, buffer); err != nil {
		return err
	}
	return s.do(ctx, "write", name, func() error {
		_, err := s.core.PutObject(ctx, s.bucket, s.prefix+name, bytes.NewReader(buffer), size, md5Of(buffer), "", minio.PutObjectOptions{DisableContentSha256: true})
		return err
	})
}

func (s *Store) putParts(ctx context.Context, name string, content io.Reader, size int64, buffer []byte) (err error) {
	key, id := s.prefix+name, ""
	err = s.do(ctx, "write", name, func() (err error) {
		id, err = s.core.NewMultipartUpload(ctx, s.bucket, key, minio.PutObjectOptions{})
		return err
	})
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortWithin)
			defer cancel()
			_ = s.core.AbortMultipartUpload(ctx, s.bucket, key, id)
		}
	}()
	var parts []minio.CompletePart
	for left := size; left > 0; left -= int64(len(buffer)) {
		buffer = buffer[:min(int64(len(buffer)), left)]
		if _, err := io.ReadFull(content, buffer); err != nil {
			return err
		}
		var part minio.ObjectPart
		err := s.do(ctx, "write", name, func() (err error) {
			part, err = s.core.PutObjectPart(ctx, s.bucket, key, id, len(parts)+1, bytes.NewReader(buffer), int64(len(buffer)),
				minio.PutObjectPartOptions{Md5Base64: md5Of(buffer), DisableContentSha256: true})
			return err
		})
		if err != nil {
			return err
		}
		parts = append(parts, minio.CompletePart{PartNumber: len(parts) + 1, ETag: part.ETag})
	}
	return s.do(ctx, "write", name, func() error {
		_, err := s.core.CompleteMultipartUpload(ctx, s.bucket, key, id, parts, minio.PutObjectOptions{})
		return err
	})
}

func md5Of(b []byte) string {
	sum := md5.Sum(b)
	return base64.StdEncoding.EncodeToString(sum[:])
}

// Get implements repository.Store.
func (s *Store) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	d := &download{ctx: ctx, s: s, name: name}
	if err := s.do(ctx, "read", name, d.open); err != nil {
		return nil, err
	}
	return d, nil
}

// download reads an object, and continues where a connection has broken.
type download struct {
	ctx    context.Context
	s      *Store
	name   string
	body   io.ReadCloser // nil after it has broken
	offset int64
}

func (d *download) open() error {
	var o minio.GetObjectOptions
	if d.offset > 0 {
		o.Set("Range", fmt.Sprintf("bytes=%d-", d.offset))
	}
	body, _, _, err := d.s.core.GetObject(d.ctx, d.s.bucket, d.s.prefix+d.name, o)
	if err == nil {
		d.body = body
	}
	return err
}

func (d *download) Read(p []byte) (n int, end error) {
	err := d.s.do(d.ctx, "read", d.name, func() (err error) {
		if d.body == nil {
			if err := d.open(); err != nil {
				return err
			}
		}
		n, err = d.body.Read(p)
		if d.offset += int64(n); err == nil || err == io.EOF {
			end = err
			return nil
		}
		d.body.Close()
		if d.body = nil; n > 0 {
			return nil // the next read continues
		}
		return fmt.Errorf("%w: %w", io.ErrUnexpectedEOF, err)
	})
	return n, cmp.Or(err, end)
}

func (d *download) Close() error {
	if d.body == nil {
		return nil
	}
	return d.body.Close()
}

// List implements repository.Store.
func (s *Store) List(ctx context.Context, folder string, each func(repository.Object)) error {
	last := ""
	return s.do(ctx, "list", folder, func() error {
		for o := range s.core.ListObjectsIter(ctx, s.bucket, minio.ListObjectsOptions{Prefix: s.prefix + folder, Recursive: true, StartAfter: last}) {
			if o.Err != nil {
				return o.Err
			}
			last = o.Key
			each(repository.Object{Name: strings.TrimPrefix(o.Key, s.prefix), Size: o.Size, Modified: o.LastModified, Tier: tierOf(o.StorageClass, time.Since(o.LastModified))})
		}
		return ctx.Err() // the iterator ends silently then
	})
}

// tierOf returns the tier of an object of a storage class and an age.
func tierOf(class string, age time.Duration) repository.Tier {
	switch {
	case class == "GLACIER" || class == "DEEP_ARCHIVE":
		return repository.Archived
	case class == "INTELLIGENT_TIERING" && age > tieredFor:
		return repository.MayBeArchived
	}
	return repository.Readable
}

// Delete implements repository.Store.
func (s *Store) Delete(ctx context.Context, name string) error {
	err := s.do(ctx, "delete", name, func() error { return s.core.RemoveObject(ctx, s.bucket, s.prefix+name, minio.RemoveObjectOptions{}) })
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// Sweep implements repository.Store. S3 charges for the parts of an upload that was never completed.
func (s *Store) Sweep(ctx context.Context, folder string) error {
	const pageSize = 1000
	return s.do(ctx, "end the uploads of", folder, func() (err error) {
		for page := (minio.ListMultipartUploadsResult{IsTruncated: true}); page.IsTruncated; {
			if page, err = s.core.ListMultipartUploads(ctx, s.bucket, s.prefix+folder, page.NextKeyMarker, page.NextUploadIDMarker, "", pageSize); err != nil {
				return err
			}
			for _, u := range page.Uploads {
				err := s.core.AbortMultipartUpload(ctx, s.bucket, u.Key, u.UploadID)
				if err != nil && minio.ToErrorResponse(err).Code != minio.NoSuchUpload {
					return err
				}
			}
		}
		return nil
	})
}
