package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// A worker that shares the token of the coordinator's settings, and a user, are revoked. Then the cluster is lost and restored.
func TestRevokedStayOutAfterARestore(t *testing.T) {
	tier.From(t, tier.CI)
	h := newHomes(t, 1)
	at, path := h.addresses[0], func(name string) string { return filepath.Join(h.dir, name) }
	noError(t, os.WriteFile(path("token"), []byte(h.run("operator", "", "token", "create", "--authority", path("certs"))), 0o600))
	h.run("operator", "", "certs", "--dir", path("certs"), "--role", "admin", "ada")
	admin := func(args ...string) string {
		return h.run("operator", "", append(args, "-c", at, "--tls-ca", path("certs/ca.pem"), "--tls-cert", path("certs/ada.pem"), "--tls-key", path("certs/ada-key.pem"))...)
	}
	coordinator := func(dir string) {
		h.start("c1", program("coordinator"), nil, "--listen", at, "--data-dir", path(dir), "--authority", path("certs"), "--token", path("token"))
	}
	worker := func(id string) []string {
		return []string{"worker", "--id", id, "--coordinators", at, "--threads", "1", "--data-dir", path(id), "--token", path("token")}
	}
	coordinator("first")
	h.serve("laptop", "session opened", worker("laptop")...)
	h.serve("gpu", "session opened", worker("gpu")...)
	annas := admin("token", "create", "--user", "anna")
	h.run("anna", "", "join", at, "--token", annas)
	admin("cluster", "revoke", "anna")
	if out := admin("cluster", "revoke", "laptop"); !strings.Contains(out, "stay: gpu.") || !strings.Contains(out, "--authority") {
		t.Error(out)
	}
	h.kill("laptop")
	admin("cluster", "backup", path("backup"))

	h.kill("c1")
	coordinator("second")
	h.serve("alias", "session opened", worker("alias")...) // the new cluster knows nothing of the revocation yet
	admin("cluster", "restore", path("backup"))
	h.kill("alias")
	for _, id := range []string{"laptop", "alias", "other"} {
		h.run(id, "was revoked", worker(id)...)
	}
	h.run("anna", "was revoked", "join", at, "--token", annas)
	h.interrupt("gpu")
	h.serve("gpu", "session opened", worker("gpu")...)
	var members []struct{ Name, State string }
	noError(t, json.Unmarshal([]byte(admin("cluster", "members", "--json")), &members))
	if got := fmt.Sprint(members); got != "[{alias revoked} {anna revoked} {gpu valid} {laptop revoked}]" {
		t.Error(got)
	}
}
