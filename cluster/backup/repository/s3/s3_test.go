package s3

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"time"

	"kvstore/cluster/backup/repository"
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

func keys(both string) func() (string, string) { return func() (string, string) { return both, both } }

// serve returns a store whose server on loopback is a handler.
func serve(t *testing.T, h http.HandlerFunc) *Store {
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	s, err := Open("s3://bucket/prod/", Options{Keys: keys(""), Getenv: environment("AWS_ENDPOINT_URL", server.URL, "AWS_REGION", "here",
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
		_, err := Open(c[0], Options{Endpoint: c[1], Keys: keys(c[2]), Getenv: environment()})
		if err == nil || !strings.Contains(err.Error(), c[3]) || strings.Contains(err.Error(), "THE-") {
			t.Errorf("%.40q: %v", c, err)
		}
	}
}

// The test only looks at the kind of the provider, because that of a role would ask a metadata address.
func TestRoleOnlyBySetting(t *testing.T) {
	k := &keyring{secrets: map[string]bool{}, o: Options{Keys: keys("set"), Getenv: environment("AWS_ACCESS_KEY_ID", "variable", "AWS_SESSION_TOKEN", "variable")}}
	if provider, err := k.provider(); provider != k || k.last.AccessKeyID != "set" || k.last.SessionToken != "" {
		t.Errorf("with settings: %+v, %v", k.last, err)
	}
	k.o.UseRole = true
	if provider, _ := k.provider(); fmt.Sprintf("%T", provider) != "*credentials.IAM" {
		t.Errorf("with the role: %T", provider)
	}
}

// The keys expire between two requests of one store, and are renewed only afterwards.
func TestRenewedKeysApplyAtOnce(t *testing.T) {
	file := filepath.Join(t.TempDir(), "credentials")
	var setting, valid atomic.Value
	for name, c := range map[string]struct {
		o     Options
		renew func(key string)
	}{
		"settings": {Options{Keys: func() (string, string) { return setting.Load().(string), "THE-SECRET" }}, func(key string) { setting.Store(key) }},
		"a file": {Options{Keys: keys(""), CredentialsFile: file}, func(key string) {
			text := "[other]\naws_access_key_id=NO\n[default]\r\naws_access_key_id = " + key + "\r\naws_secret_access_key = THE-SECRET\r\n[last]\naws_access_key_id=NO"
			if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
				t.Error(err)
			}
		}},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if key := valid.Load().(string); !strings.Contains(r.Header.Get("Authorization"), "Credential="+key+"/") {
				c.renew(key)
				refuse(w, 403, "InvalidAccessKeyId", "")
			}
		}))
		c.renew("OLD")
		c.o.Getenv = environment("AWS_ENDPOINT_URL", server.URL, "AWS_REGION", "here")
		s, err := Open("s3://bucket", c.o)
		for _, key := range []string{"OLD", "NEW"} {
			if valid.Store(key); err == nil {
				err = s.Put(t.Context(), "a", strings.NewReader("x"), 1)
			}
		}
		if server.Close(); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Each request fails more often than the client repeats it by itself.
func TestEveryRequestWaitsForTheStore(t *testing.T) {
	ctx := repository.WithPatience(t.Context(), func(error) {})
	for name, request := range map[string]func(*Store) error{
		"put":    func(s *Store) error { return s.Put(ctx, "a", strings.NewReader("x"), 1) },
		"parts":  func(s *Store) error { return s.Put(ctx, "a", bytes.NewReader(make([]byte, minPart+1)), minPart+1) },
		"get":    func(s *Store) error { _, err := s.Get(ctx, "a"); return err },
		"list":   func(s *Store) error { return s.List(ctx, "files/", nil) },
		"delete": func(s *Store) error { return s.Delete(ctx, "a") },
		"sweep":  func(s *Store) error { return s.Sweep(ctx, "files/") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var requests atomic.Int64
			s := serve(t, func(w http.ResponseWriter, r *http.Request) {
				_, _ = io.Copy(io.Discard, r.Body)
				w.Header().Set("Last-Modified", "Thu, 31 Jan 2030 14:03:00 GMT")
				switch n := requests.Add(1); {
				case n%(attempts+1) != 0:
					refuse(w, 503, "SlowDown", "")
				case r.Method == http.MethodDelete:
					w.WriteHeader(http.StatusNoContent)
				default:
					fmt.Fprint(w, "<CompleteMultipartUploadResult><UploadId>u</UploadId><Bucket>b</Bucket></CompleteMultipartUploadResult>")
				}
			})
			if err := request(s); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestArchivedObjects(t *testing.T) {
	s := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if !r.URL.Query().Has("list-type") {
			refuse(w, 403, "InvalidObjectState", "")
			return
		}
		fmt.Fprint(w, "<ListBucketResult>")
		for class := range strings.FieldsSeq("STANDARD GLACIER_IR INTELLIGENT_TIERING GLACIER DEEP_ARCHIVE") {
			fmt.Fprintf(w, "<Contents><Key>k</Key><LastModified>2001-01-01T00:00:00Z</LastModified><StorageClass>%s</StorageClass></Contents>", class)
		}
		fmt.Fprint(w, "</ListBucketResult>")
	})
	got := ""
	if err := s.List(t.Context(), "files/", func(o repository.Object) { got += fmt.Sprint(o.Tier) }); err != nil || got != "00122" {
		t.Errorf("the tiers are %s, %v", got, err)
	}
	if _, err := s.Get(t.Context(), "k"); !errors.Is(err, repository.ErrArchived) || tierOf("INTELLIGENT_TIERING", time.Hour) != repository.Readable {
		t.Error(err)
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
