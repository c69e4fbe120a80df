package s3

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"kvstore/cluster/node/backup/repository"
)

func environment(pairs ...string) func(string) string {
	return func(name string) string {
		for i := 0; i < len(pairs); i += 2 {
			if pairs[i] == name {
				return pairs[i+1]
			}
		}
		return ""
	}
}

// serve returns a store whose server on loopback is a handler.
func serve(t *testing.T, h http.HandlerFunc) *Store {
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	s, err := Open("s3://bucket/prod/", Options{Getenv: environment("AWS_ENDPOINT_URL", server.URL, "AWS_REGION", "here",
		"AWS_ACCESS_KEY_ID", "THE-KEY", "AWS_SECRET_ACCESS_KEY", "THE-SECRET", "AWS_SESSION_TOKEN", "THE-TOKEN")})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func refuse(w http.ResponseWriter, status int, code, message string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%s</Message></Error>", code, message)
}

func TestOpenRefuses(t *testing.T) {
	for _, c := range [][4]string{
		{"s3://", "", "k", "want s3://"}, {"s3://key:THE-SECRET@bucket/x", "", "k", "want s3://"}, {"s3://bucket/a/../b", "", "k", "want s3://"},
		{"s3://bucket/" + strings.Repeat("x", 1000), "", "k", "want s3://"}, {"s3://bucket", "127.0.0.1:9000", "k", "s3_endpoint"},
		{"s3://bucket", "http://key:THE-SECRET@127.0.0.1", "k", "s3_endpoint"}, {"s3://bucket", "http://127.0.0.1", "", "needs keys"},
	} {
		_, err := Open(c[0], Options{Endpoint: c[1], AccessKey: c[2], SecretKey: c[2], Getenv: environment()})
		if err == nil || !strings.Contains(err.Error(), c[3]) || strings.Contains(err.Error(), "THE-") {
			t.Errorf("%.40q: %v", c, err)
		}
	}
}

// The test only looks at the kind of the provider, because that of a role would ask a metadata address.
func TestRoleOnlyBySetting(t *testing.T) {
	o := Options{AccessKey: "set", SecretKey: "set", Getenv: environment("AWS_ACCESS_KEY_ID", "variable", "AWS_SESSION_TOKEN", "variable")}
	keys, _, _ := o.keys()
	if static, is := keys.(*credentials.Static); !is || static.AccessKeyID != "set" || static.SessionToken != "" {
		t.Errorf("with settings: %+v", keys)
	}
	o.UseRole = true
	if keys, _, _ = o.keys(); fmt.Sprintf("%T", keys) != "*credentials.IAM" {
		t.Errorf("with the role: %T", keys)
	}
}

func TestErrorsAreClearAndHaveNoKeys(t *testing.T) {
	for code, c := range map[string]struct {
		status int
		want   string
	}{"InvalidAccessKeyId": {403, "refuses the keys"}, "NoSuchBucket": {404, "bucket does not exist"}, "XMinioStorageFull": {507, "507 XMinioStorageFull"}} {
		s := serve(t, func(w http.ResponseWriter, _ *http.Request) {
			refuse(w, c.status, code, "THE-KEY THE-SECRET THE-TOKEN")
		})
		err := s.Put(t.Context(), "a", strings.NewReader("x"), 1)
		if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "THE-") || errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s: %v", code, err)
		}
	}
}

func TestPartsKeepToTheLimits(t *testing.T) {
	for _, size := range []int64{0, minPart * maxParts, minPart*maxParts + 1, 5 << 40} {
		if part := partSize(size); part < minPart || part > maxPart || part*maxParts < size {
			t.Errorf("%d bytes have parts of %d", size, part)
		}
	}
}

func TestUploadRepeatsAPartAndAbortsAfterAnError(t *testing.T) {
	requests := make(chan string, 20)
	var slowed atomic.Bool
	s := serve(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		requests <- r.Method + r.URL.Query().Get("partNumber")
		switch {
		case r.Method == http.MethodPost:
			fmt.Fprint(w, "<InitiateMultipartUploadResult><UploadId>u</UploadId></InitiateMultipartUploadResult>")
		case r.Method == http.MethodDelete:
			w.WriteHeader(http.StatusNoContent)
		case len(body) != minPart || r.Header.Get("Content-Md5") != md5Of(body):
			refuse(w, 400, "BadDigest", "")
		case !slowed.Swap(true):
			refuse(w, 503, "SlowDown", "")
		}
	})
	broken := errors.New("the disk is broken")
	err := s.Put(t.Context(), "a", io.MultiReader(bytes.NewReader(make([]byte, minPart)), iotest.ErrReader(broken)), minPart+1)
	got := ""
	for len(requests) > 0 {
		got += " " + <-requests
	}
	if !errors.Is(err, broken) || got != " POST PUT1 PUT1 DELETE" {
		t.Errorf("%v after%s", err, got)
	}
}

func TestDownloadContinues(t *testing.T) {
	const content = "0123456789"
	s := serve(t, func(w http.ResponseWriter, r *http.Request) {
		from, _ := strconv.Atoi(strings.Trim(r.Header.Get("Range"), "bytes=-"))
		w.Header().Set("Last-Modified", "Thu, 31 Jan 2030 14:03:00 GMT")
		w.Header().Set("Content-Length", strconv.Itoa(len(content)-from))
		fmt.Fprint(w, content[from:from+2]) // and the connection breaks
	})
	r, err := s.Get(t.Context(), "a")
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if got, err := io.ReadAll(r); string(got) != content || err != nil {
		t.Errorf("%q, %v", got, err)
	}
}

func TestListFollowsPagesAndReportsAFailedOne(t *testing.T) {
	s := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if page := r.URL.Query().Get("continuation-token") + "x"; len(page) > 2 {
			refuse(w, 400, "InvalidArgument", "")
		} else {
			fmt.Fprintf(w, "<ListBucketResult><IsTruncated>true</IsTruncated><NextContinuationToken>%s</NextContinuationToken>"+
				"<Contents><Key>%s%[1]s</Key></Contents></ListBucketResult>", page, r.URL.Query().Get("prefix"))
		}
	})
	got := ""
	if err := s.List(t.Context(), "files/", func(o repository.Object) { got += " " + o.Name }); err == nil || got != " files/x files/xx" {
		t.Errorf("%v after%s", err, got)
	}
}
