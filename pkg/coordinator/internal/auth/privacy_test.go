package auth

import (
	"fmt"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestErrorsOfASearchAreForItsOwner(t *testing.T) {
	search := &pb.Search{Owner: "sue", State: pb.JobState_JOB_STATE_FAILED, Reason: "secret", Trials: []*pb.SearchTrial{{Error: "secret"}, {Settings: []string{"seed=2"}}}}
	for _, reply := range []any{&pb.GetSearchResponse{Search: search}, &pb.WatchSearchResponse{Search: search}, &pb.ListSearchesResponse{Searches: []*pb.Search{search}}} {
		for who, sees := range map[Caller]bool{{secure.View, "eve"}: false, {secure.Submit, "ben"}: false, {secure.Submit, "sue"}: true, {secure.Admin, "ada"}: true} {
			text := fmt.Sprint(who.redacted(reply))
			if strings.Contains(text, "secret") != sees {
				t.Errorf("%s gets %s", who.Name, text)
			}
			if !strings.Contains(text, "seed=2") {
				t.Errorf("%s gets no settings: %s", who.Name, text)
			}
		}
	}
}

// A job has no owner if it was submitted before the cluster used TLS.
func TestJobWithoutOwnerIsForAdministrators(t *testing.T) {
	for who, sees := range map[Caller]bool{{secure.Submit, "ben"}: false, {secure.Submit, ""}: false, {secure.Admin, "ada"}: true, {secure.Machine, ""}: true} {
		if err := who.CheckPrivate(&cluster.Job{ID: "old-1"}, "model"); (err == nil) != sees {
			t.Errorf("%+v: %v", who, err)
		}
	}
}
