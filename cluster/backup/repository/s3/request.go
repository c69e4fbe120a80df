package s3

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"slices"

	"github.com/minio/minio-go/v7"

	"kvstore/cluster/backup/repository"
)

// do repeats a request while the store is away. verb and name say what it is, for errors.
func (s *Store) do(ctx context.Context, verb, name string, request func() error) error {
	return repository.Retry(ctx, func() (mayPass bool, err error) {
		if err = request(); err == nil {
			s.wasAccepted.Store(true)
			return false, nil
		}
		return s.mayPass(err), s.explain(verb, name, err)
	})
}

// mayPass reports whether the same request may succeed later. Keys that were good may just be renewed.
func (s *Store) mayPass(err error) bool {
	answer := minio.ToErrorResponse(err)
	switch answer.Code {
	case "RequestTimeout", "SlowDown", "InternalError", "Throttling", "RequestLimitExceeded":
		return true
	case "ExpiredToken", "InvalidToken", "TokenRefreshRequired", "InvalidAccessKeyId", "SignatureDoesNotMatch":
		return s.wasAccepted.Load()
	}
	if status := answer.StatusCode; status != 0 {
		lasts := status == http.StatusNotImplemented || status == http.StatusInsufficientStorage
		return status >= http.StatusInternalServerError && !lasts || slices.Contains([]int{http.StatusRequestTimeout, http.StatusTooManyRequests}, status)
	}
	if _, isUntrusted := errors.AsType[*tls.CertificateVerificationError](err); isUntrusted || errors.Is(err, http.ErrSchemeMismatch) {
		return false
	}
	_, isNetwork := errors.AsType[net.Error](err)
	return isNetwork || errors.Is(err, io.ErrUnexpectedEOF)
}

// explain says what was attempted, and what to do about it.
func (s *Store) explain(verb, name string, err error) error {
	what, text := fmt.Sprintf("%s s3://%s/%s%s", verb, s.bucket, s.prefix, name), err.Error()
	switch answer := minio.ToErrorResponse(err); {
	case errors.Is(err, context.Canceled):
		return context.Canceled
	case answer.Code == minio.NoSuchKey:
		return fmt.Errorf("%s: %w", what, fs.ErrNotExist)
	case answer.Code == minio.NoSuchUpload || answer.Code == "InvalidPart":
		return fmt.Errorf("%s: %w", what, repository.ErrBeginAgain)
	case answer.Code == "InvalidObjectState":
		return fmt.Errorf("%s: %w; bring it back with the store's tools, and let no lifecycle rule archive objects", what, repository.ErrArchived)
	case answer.Code == minio.NoSuchBucket:
		text = "the bucket does not exist"
	case answer.StatusCode == http.StatusForbidden || answer.StatusCode == http.StatusUnauthorized:
		text = fmt.Sprintf("the store refuses the keys (%s); check backup.s3_access_key and backup.s3_secret_key, their rights, and the clock", answer.Code)
	case answer.Code != "":
		text = fmt.Sprintf("the store answers %d %s: %s", answer.StatusCode, answer.Code, text)
	}
	return fmt.Errorf("%s: %s", what, s.keys.hide(text))
}
