// Package s3 is a repository.Store in a bucket of Amazon S3, or of a server with its protocol.
//
// It keeps to the documented limits of S3: parts of 5 MiB to 5 GiB, 10,000 parts of an object, keys of 1,024
// bytes, and pages of 1,000 entries. Requests are repeated with growing pauses after a broken connection, a
// server error or SlowDown. Each part has a Content-MD5, so the server refuses one that was damaged on its way.
//
// No error contains a key. A Store may be used concurrently.
package s3

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"

	"kvstore/cluster/node/backup/repository"
	"kvstore/storage/budget"
)

const (
	// minPart is the least size of a part that is not the last. A Put holds one part in memory.
	minPart, maxPart = 5 << 20, 5 << 30
	maxParts         = 10_000
	// abortWithin bounds the end of a failed upload. Sweep removes what stays.
	abortWithin = 5 * time.Second
	// resumes is how often in a row a download is continued without having got a byte.
	resumes = 3
)

// Store implements repository.Store.
type Store struct {
	core           minio.Core
	bucket, prefix string
	secrets        []string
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
	_, err := s.core.PutObject(ctx, s.bucket, s.prefix+name, bytes.NewReader(buffer), size, md5Of(buffer), "", minio.PutObjectOptions{DisableContentSha256: true})
	return s.explain("write", name, err)
}

func (s *Store) putParts(ctx context.Context, name string, content io.Reader, size int64, buffer []byte) (err error) {
	key := s.prefix + name
	id, err := s.core.NewMultipartUpload(ctx, s.bucket, key, minio.PutObjectOptions{})
	if err != nil {
		return s.explain("write", name, err)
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
		part, err := s.core.PutObjectPart(ctx, s.bucket, key, id, len(parts)+1, bytes.NewReader(buffer), int64(len(buffer)),
			minio.PutObjectPartOptions{Md5Base64: md5Of(buffer), DisableContentSha256: true})
		if err != nil {
			return s.explain("write", name, err)
		}
		parts = append(parts, minio.CompletePart{PartNumber: len(parts) + 1, ETag: part.ETag})
	}
	_, err = s.core.CompleteMultipartUpload(ctx, s.bucket, key, id, parts, minio.PutObjectOptions{})
	return s.explain("write", name, err)
}

func md5Of(b []byte) string {
	sum := md5.Sum(b)
	return base64.StdEncoding.EncodeToString(sum[:])
}

// Get implements repository.Store.
func (s *Store) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	d := &download{ctx: ctx, s: s, name: name}
	if err := d.open(); err != nil {
		return nil, err
	}
	return d, nil
}

// download reads an object, and continues where a connection has broken.
type download struct {
	ctx    context.Context
	s      *Store
	name   string
	body   io.ReadCloser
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
	return d.s.explain("read", d.name, err)
}

func (d *download) Read(p []byte) (int, error) {
	for attempt := 0; ; attempt++ {
		n, err := d.body.Read(p)
		switch d.offset += int64(n); {
		case err == nil || err == io.EOF:
			return n, err
		case n > 0:
			return n, nil // the next read has the error again
		case attempt == resumes:
			return 0, d.s.explain("read", d.name, err)
		}
		d.body.Close()
		if err := d.open(); err != nil {
			return 0, err
		}
	}
}

func (d *download) Close() error { return d.body.Close() }

// List implements repository.Store.
func (s *Store) List(ctx context.Context, folder string, each func(repository.Object)) error {
	for o := range s.core.ListObjectsIter(ctx, s.bucket, minio.ListObjectsOptions{Prefix: s.prefix + folder, Recursive: true}) {
		if o.Err != nil {
			return s.explain("list", folder, o.Err)
		}
		each(repository.Object{Name: strings.TrimPrefix(o.Key, s.prefix), Size: o.Size, Modified: o.LastModified})
	}
	return ctx.Err() // the iterator ends silently then
}

// Delete implements repository.Store.
func (s *Store) Delete(ctx context.Context, name string) error {
	err := s.explain("delete", name, s.core.RemoveObject(ctx, s.bucket, s.prefix+name, minio.RemoveObjectOptions{}))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// Sweep implements repository.Store. S3 charges for the parts of an upload that was never completed.
func (s *Store) Sweep(ctx context.Context, folder string) error {
	const pageSize = 1000
	for page := (minio.ListMultipartUploadsResult{IsTruncated: true}); page.IsTruncated; {
		var err error
		if page, err = s.core.ListMultipartUploads(ctx, s.bucket, s.prefix+folder, page.NextKeyMarker, page.NextUploadIDMarker, "", pageSize); err != nil {
			return s.explain("list the uploads of", folder, err)
		}
		for _, u := range page.Uploads {
			err := s.core.AbortMultipartUpload(ctx, s.bucket, u.Key, u.UploadID)
			if err != nil && minio.ToErrorResponse(err).Code != minio.NoSuchUpload {
				return s.explain("end an upload of", folder, err)
			}
		}
	}
	return nil
}

// explain says what was attempted, and what to do about it.
func (s *Store) explain(verb, name string, err error) error {
	if err == nil {
		return nil
	}
	what, text := fmt.Sprintf("%s s3://%s/%s%s", verb, s.bucket, s.prefix, name), err.Error()
	switch answer := minio.ToErrorResponse(err); {
	case errors.Is(err, context.Canceled):
		return context.Canceled
	case answer.Code == minio.NoSuchKey:
		return fmt.Errorf("%s: %w", what, fs.ErrNotExist)
	case answer.Code == minio.NoSuchBucket:
		text = "the bucket does not exist"
	case answer.StatusCode == http.StatusForbidden || answer.StatusCode == http.StatusUnauthorized:
		text = fmt.Sprintf("the store refuses the keys (%s); check backup.s3_access_key and backup.s3_secret_key, their rights, and the clock", answer.Code)
	case answer.Code != "":
		text = fmt.Sprintf("the store answers %d %s: %s", answer.StatusCode, answer.Code, text)
	}
	for _, secret := range s.secrets {
		text = strings.ReplaceAll(text, secret, "********")
	}
	return fmt.Errorf("%s: %s", what, text)
}
