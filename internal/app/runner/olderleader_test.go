package runner

import (
	"testing"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestOnlyTheLeaderOfThePreviousReleaseGetsAResolvedJob(t *testing.T) {
	for version, accepted := range map[defaults.Version]bool{defaults.Newest - 1: true, defaults.Newest - 2: false} {
		leader := &pb.Coordinator{Id: "c1", Version: version.Release() + "+1a2b3c4d5e6f"}
		if err := checkConsecutive(leader); (err == nil) != accepted {
			t.Errorf("a leader of %s: %v", leader.Version, err)
		}
	}
}

// A request for a prefix must stay, so that the leader refuses the job instead of training another model.
func TestAnOlderLeaderIsNotToldThatAJobDeclinesAPrefix(t *testing.T) {
	const text = "name: job\ndata: {format: csv, train: a.csv, target: y}\nmodel: [dense]\nloss: mse\noptimizer: sgd\nepochs: 1\nglobal_batch: 8\n"
	for value, stays := range map[string]bool{"false": false, "{enabled: false}": false, "true": true, "{tokens: [1, 2]}": true} {
		request := &pb.SubmitRequest{JobYaml: []byte(text), Overrides: []string{"shared_prefix=" + value}}
		decode := func() *job.Spec {
			spec, err := job.Decode("job.yaml", request.JobYaml, request.Overrides)
			if err != nil {
				t.Fatal(err)
			}
			return spec
		}

		omitDeclinedPrefix(decode(), request)
		if sent := decode(); sent.Has("shared_prefix") != stays {
			t.Errorf("%s: the leader gets\n%s", value, sent.Canonical())
		}
	}
}
