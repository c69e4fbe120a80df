//go:build s3

package s3

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"kvstore/tests/lab"
	"kvstore/tests/process"
)

var weed = flag.String("weed", "weed", "the program of SeaweedFS")

func TestMain(m *testing.M) { process.Main(m) }

const bucket, accessKey, secretKey = "backups", "the-access-key", "the-secret-key"

// startSeaweed starts a server with an empty bucket, and points the usual variables at it. The server holds
// back further writes for its first 15 seconds, which the first backup waits out.
func startSeaweed(t *testing.T) (*lab.Server, minio.Core) {
	dir := t.TempDir()
	users := fmt.Sprintf(`{"identities":[{"name":"t","credentials":[{"accessKey":%q,"secretKey":%q}],"actions":["Admin","Read","Write","List"]}]}`, accessKey, secretKey)
	if err := os.WriteFile(filepath.Join(dir, "users.json"), []byte(users), 0o600); err != nil {
		t.Fatal(err)
	}
	address := process.FreeAddress(t)
	port := func(address string) string { return address[strings.LastIndex(address, ":")+1:] }
	server := &lab.Server{Name: "seaweed", Dir: dir, Command: []string{*weed, "server", "-dir=" + dir, "-ip=127.0.0.1", "-ip.bind=127.0.0.1",
		"-master.telemetry=false", "-master.peers=none", "-master.volumeSizeLimitMB=1024", "-volume.max=100", "-volume.minFreeSpace=100MiB",
		"-filer.localSocket=" + filepath.Join(dir, "f"), "-s3.localSocket=" + filepath.Join(dir, "s"),
		"-s3", "-s3.config=" + filepath.Join(dir, "users.json"), "-s3.port.iceberg=0", "-s3.port=" + port(address)}}
	for name := range strings.FieldsSeq("master.port master.port.grpc volume.port volume.port.grpc filer.port filer.port.grpc s3.port.grpc") {
		number := port(process.FreeAddress(t))
		server.Command = append(server.Command, "-"+name+"="+number)
		if part, isGRPC := strings.CutSuffix(name, ".port.grpc"); isGRPC { // no flag moves these sockets
			t.Cleanup(func() { _ = os.Remove("/tmp/seaweedfs-" + part + "-grpc-" + number + ".sock") })
		}
	}
	t.Setenv("WEED_MASTER_VOLUME_GROWTH_COPY_1", "1") // volumes are added one at a time
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(server.Kill)
	core, err := minio.NewCore(address, &minio.Options{Creds: credentials.NewStaticV4(accessKey, secretKey, ""), Region: "us-east-1", MaxRetries: 1})
	if err != nil {
		t.Fatal(err)
	}
	process.Await(t, func() bool {
		_ = core.MakeBucket(t.Context(), bucket, minio.MakeBucketOptions{}) // the write fails without it
		_, err = core.Client.PutObject(t.Context(), bucket, "ready", strings.NewReader(users+strings.Repeat(" ", 1<<16)), int64(len(users))+1<<16, minio.PutObjectOptions{})
		return err == nil
	}, func() string {
		log, _ := os.ReadFile(server.Log())
		return fmt.Sprintf("SeaweedFS does not serve: %v\n%s", err, log)
	})
	for name, value := range map[string]string{"AWS_ENDPOINT_URL_S3": "http://" + address, "AWS_ACCESS_KEY_ID": accessKey, "AWS_SECRET_ACCESS_KEY": secretKey, "AWS_SESSION_TOKEN": ""} {
		t.Setenv(name, value)
	}
	return server, *core
}
