package runner

import (
	"context"
	"crypto/tls"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/node/localcluster"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/client"
)

func TestTemporaryClusterAdmitsOnlyItsOwner(t *testing.T) {
	other, err := secure.Private(t.TempDir(), time.Now())
	if err != nil {
		t.Fatal(err)
	}
	config := localcluster.Config{InProcess: true, Coordinators: 1, Workers: 1, Threads: 1}
	err = withCluster(t.Context(), config, io.Discard, func(ctx context.Context, _ *client.Client, cluster *localcluster.Cluster) error {
		owner := cluster.Security()
		other.CA = owner.CA // the servers show it to everybody
		for _, p := range cluster.Processes() {
			for who, security := range map[string]secure.Config{"the owner": owner, "a user without a key": {}, "the owner of another cluster": other} {
				if err := secure.CheckHealth(ctx, p.Address, "", security); (err == nil) != (who == "the owner") {
					t.Errorf("%s calls %s: %v", who, p.Name, err)
				}
			}
		}
		browser := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, ForceAttemptHTTP2: true}}
		defer browser.CloseIdleConnections()
		for _, scheme := range []string{"http://", "https://"} {
			for _, path := range []string{"/api/runs", "/metrics"} {
				if answer, err := browser.Get(scheme + cluster.Coordinators()[0] + path); err == nil {
					if answer.Body.Close(); answer.StatusCode < http.StatusBadRequest {
						t.Errorf("%s without a key: %s", answer.Request.URL, answer.Status)
					}
				}
			}
		}
		info, err := os.Stat(filepath.Dir(owner.Key))
		if err == nil && runtime.GOOS != "windows" && info.Mode().Perm() != 0o700 {
			t.Errorf("the folder of the key has the mode %s", info.Mode())
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
