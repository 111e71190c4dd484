package clustercmd

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestRevokeSaysWhatToDo(t *testing.T) {
	now := time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
	later, earlier := timestamppb.New(now.Add(time.Hour)), timestamppb.New(now.Add(-time.Hour))
	r := revoked{now: now,
		tokens: []*pb.Token{{Id: "shared", Role: "worker", Revoked: true}, {Id: "other", Role: "worker", Expires: later}, {Id: "old", Role: "worker", Expires: earlier},
			{Id: "annas", Role: "submit", User: "anna", Expires: later, Revoked: true}},
		members: []*pb.Identity{{Name: "anna", TokenId: "annas", Revoked: earlier}, {Name: "gpu", TokenId: "shared"}, {Name: "laptop", TokenId: "shared", Revoked: earlier}},
	}
	for _, c := range []struct {
		name         string
		tokens, want []string
		not          string
	}{
		{"laptop", []string{"shared"}, []string{"Revoked token shared for workers. Those who have joined with it stay: gpu.", "Secret", "--authority DIR", "still admit workers: other."}, "spelling"},
		{"anna", []string{"annas"}, []string{"Revoked token annas for the user anna.\n"}, "Secret"},
		{"lapotp", nil, []string{"check the spelling"}, "Revoked token"},
	} {
		r.name, r.tokenIDs = c.name, c.tokens
		got := strings.Join(r.describe(), "\n")
		for _, want := range c.want {
			if !strings.Contains(got, want) || strings.Contains(got, c.not) {
				t.Errorf("want %q and not %q in:\n%s", want, c.not, got)
			}
		}
	}
}
