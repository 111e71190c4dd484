package coordinator

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/grpc/peer"

	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/filestore"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// The error for an unknown column quotes the first line of the file.
func TestErrorsQuoteOnlyReadableFiles(t *testing.T) {
	dir := t.TempDir()
	conf := Config{DataDir: filepath.Join(dir, "c1"), PageToken: filepath.Join(dir, "token"), Security: secure.Config{CA: "ca", Cert: "cert", Key: filepath.Join(dir, "key")}}
	conf.selfTest = intake.SelfTest
	conf.Authority, conf.Private = dir, []string{filepath.Join(dir, "for-workers")}
	key := filepath.Join(dir, "ca-key.pem")
	if err := errors.Join(os.WriteFile(key, nil, 0o600), os.Link(key, filepath.Join(dir, "signing"))); err != nil {
		t.Fatal(err)
	}
	for _, file := range []string{"t.csv", "c1/note", "token", "key", "for-workers", "signing"} {
		if err := errors.Join(os.MkdirAll(conf.DataDir, 0o700), os.WriteFile(filepath.Join(dir, file), []byte("first,confidential\n1,2\n"), 0o600)); err != nil {
			t.Fatal(err)
		}
		text := "{name: t, data: {format: csv, train: " + file + ", target: y}, model: [dense: 1], loss: mse, optimizer: sgd, epochs: 1, global_batch: 8}"
		for _, user := range []struct {
			role     secure.Role
			roots    []string
			readable string
		}{{secure.Submit, nil, ""}, {secure.Submit, []string{dir}, "t.csv"}, {secure.Admin, nil, "t.csv"}} {
			conf.DataRoots = user.roots
			ctx := peer.NewContext(t.Context(), &peer.Peer{AuthInfo: caller{Role: user.role}})
			_, err := (&Coordinator{conf: conf, files: new(filestore.Store), intake: intake.New(conf.Kinds, conf.Children, 0, nil)}).receive(ctx, &pb.SubmitRequest{JobYaml: []byte(text), DataRoot: dir})
			quoted := strings.Contains(fmt.Sprint(err), "confidential")
			if quoted != (file == user.readable) || !quoted && !errors.As(err, new(*intake.MissingData)) {
				t.Errorf("%s for %+v: %v", file, user, err)
			}
		}
	}
}
