package s3

import (
	"errors"
	"strings"

	"kvstore/cluster/backup/repository"
	"kvstore/config"
)

// IsBucket reports whether the location of a repository is one for this package.
func IsBucket(location string) bool { return strings.HasPrefix(location, Scheme) }

// OpenConfigured is Open with the settings of the section backup. The store asks for the present
// settings whenever it needs keys.
func OpenConfigured(location string, settings func() *config.Config, getenv func(string) string) (repository.Store, error) {
	if !IsBucket(location) {
		return nil, errors.New("a repository is s3://BUCKET/PREFIX, or the whole path of a directory")
	}
	b := &settings().Backup
	return Open(location, Options{
		Endpoint: b.S3Endpoint, Region: b.S3Region, CredentialsFile: b.S3CredentialsFile, UseRole: b.S3UseRole, Getenv: getenv,
		Keys: func() (access, secret string) {
			now := &settings().Backup
			return now.S3AccessKey, now.S3SecretKey
		},
	})
}
