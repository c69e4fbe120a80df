package s3

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"kvstore/config/textfile"
)

// keyring is the credentials.Provider of keys that are no role's. It looks them up for each request, so renewed
// ones apply at once, also in the middle of a backup.
type keyring struct {
	o Options

	mu      sync.Mutex
	last    credentials.Value // guarded by mu
	secrets map[string]bool   // guarded by mu; all that were ever used
}

// IsExpired implements credentials.Provider.
func (*keyring) IsExpired() bool { return true }

// RetrieveWithCredContext implements credentials.Provider.
func (k *keyring) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	return k.Retrieve()
}

// Retrieve implements credentials.Provider. It keeps to the last keys while their file is being replaced.
func (k *keyring) Retrieve() (credentials.Value, error) {
	v, err := k.o.lookUp()
	k.mu.Lock()
	defer k.mu.Unlock()
	if err == nil {
		k.last, k.last.SignerType = v, credentials.SignatureV4
		k.secrets[v.AccessKeyID], k.secrets[v.SecretAccessKey], k.secrets[v.SessionToken] = true, true, true
	} else if k.last.AccessKeyID == "" {
		return v, err
	}
	return k.last, nil
}

// hide removes all keys from a text.
func (k *keyring) hide(text string) string {
	k.mu.Lock()
	defer k.mu.Unlock()
	for secret := range k.secrets {
		if secret != "" {
			text = strings.ReplaceAll(text, secret, "********")
		}
	}
	return text
}

// lookUp returns the present keys. Settings come before variables.
func (o *Options) lookUp() (v credentials.Value, err error) {
	profile := cmp.Or(o.Getenv("AWS_PROFILE"), "default")
	switch v.AccessKeyID, v.SecretAccessKey = o.Keys(); {
	case v.AccessKeyID != "" || v.SecretAccessKey != "":
	case o.CredentialsFile != "":
		return readKeys(o.CredentialsFile, profile)
	case o.Getenv("AWS_ACCESS_KEY_ID") == "" && o.Getenv("AWS_SHARED_CREDENTIALS_FILE") != "":
		return readKeys(o.Getenv("AWS_SHARED_CREDENTIALS_FILE"), profile)
	default:
		v.AccessKeyID, v.SecretAccessKey, v.SessionToken = o.Getenv("AWS_ACCESS_KEY_ID"), o.Getenv("AWS_SECRET_ACCESS_KEY"), o.Getenv("AWS_SESSION_TOKEN")
	}
	if v.AccessKeyID == "" || v.SecretAccessKey == "" {
		err = errors.New("S3 needs keys: set backup.s3_access_key and backup.s3_secret_key, or AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or backup.s3_credentials_file, or backup.s3_use_role")
	}
	return v, err
}

// readKeys reads a profile of a credentials file, as Amazon's tools write it.
func readKeys(path, profile string) (v credentials.Value, err error) {
	content, err := os.ReadFile(path)
	if err != nil {
		return v, fmt.Errorf("read the keys for S3: %w", err)
	}
	fields := map[string]*string{"aws_access_key_id": &v.AccessKeyID, "aws_secret_access_key": &v.SecretAccessKey, "aws_session_token": &v.SessionToken}
	section := ""
	for line := range strings.Lines(string(textfile.Decode(content))) {
		name, value, _ := strings.Cut(line, "=")
		if name = strings.TrimSpace(name); strings.HasPrefix(name, "[") {
			section = strings.Trim(name, "[] ")
		} else if field := fields[strings.ToLower(name)]; field != nil && section == profile {
			*field = strings.TrimSpace(value)
		}
	}
	if v.AccessKeyID == "" || v.SecretAccessKey == "" {
		err = fmt.Errorf("%s lacks aws_access_key_id or aws_secret_access_key below [%s]", path, profile)
	}
	return v, err
}
