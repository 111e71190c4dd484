package coordinator

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/webbackend"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// An upload through the web UI of a follower has the limits and rights of any other.
func TestUploadOnPage(t *testing.T) { synctest.Test(t, testUploadOnPage) }

func testUploadOnPage(t *testing.T) {
	g, certs := newTLSGroup(t, map[string]secure.Role{"sue": secure.Submit, "ben": secure.Submit, "val": secure.View})
	leader, node := g.nodes[g.leader()].c, g.follower()
	leader.checker.Prepare = leader.checker.Receive
	hash := sha256.Sum256([]byte(flats))
	listed := fmt.Sprintf(`[{"path": "train.csv", "sha256": "%x", "size": %d}]`, hash, len(flats))

	post := func(user, path, body, want string) {
		t.Helper()
		if got := g.post(certs, user, node, path, body); !strings.Contains(got, want) {
			t.Errorf("%s posts to %s: %s, want %s", user, path, got, want)
		}
	}
	job := func(upload string) string {
		return fmt.Sprintf(`{"file": %q, "upload": %s}`, strings.Replace(flatsJob, "name: flats, ", "", 1), upload)
	}
	send := func(content string) error {
		sue, sent := context.WithValue(g.ctx(), auth.VisitorKey{}, auth.Caller{Role: secure.Submit, Name: "sue"}), false
		return g.nodes[node].c.webBackend().Send(sue, func() (*pb.FileChunk, error) {
			if sent {
				return nil, io.EOF
			}
			sent = true
			return &pb.FileChunk{Sha256: hash[:], Size: int64(len(flats)), Data: []byte(content)}, nil
		})
	}

	post("val", "/api/files/missing", listed, "role view")
	post("val", "/api/files", "", "role view")
	post("sue", "/api/files/missing", fmt.Sprintf(`[{"sha256": "%x", "size": %d}]`, hash, int64(1)<<50), "--sent-data")
	post("sue", "/api/jobs", job("null"), webbackend.ChooseData)
	post("sue", "/api/jobs", job("[]"), `"missing":["train.csv"]`)

	post("sue", "/api/files/missing", listed, fmt.Sprintf(`{"%x":0}`, hash))
	if send(strings.ToUpper(flats)) == nil {
		t.Error("content with another hash is accepted")
	}
	if err := send(flats); err != nil {
		t.Fatal(err)
	}
	post("sue", "/api/files/missing", listed, "{}")
	post("sue", "/api/jobs", job(listed), `"id":`)

	post("ben", "/api/files/missing", listed, fmt.Sprintf(`{"%x":0}`, hash))
	post("ben", "/api/jobs", job(listed), "you have not uploaded")
}
