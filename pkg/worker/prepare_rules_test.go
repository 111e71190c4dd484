package worker

import (
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

func TestModelsStateTheRulesOfOlderShards(t *testing.T) {
	a := realAssignment(t)
	j, err := new(worker).fit(a, &files{root: a.DataRoot})
	if err != nil {
		t.Fatal(err)
	}
	for recorded, want := range map[rules.Version]rules.Version{0: 2, rules.Default: rules.Default} {
		a.Rules = int32(recorded)
		read, err := withRulesOfShards(j, a)
		if err != nil {
			t.Fatal(err)
		}
		p, err := model.ProvenanceOf(read)
		if err != nil {
			t.Fatal(err)
		}
		if read.Spec.Data.Rules() != int(want) || strings.Contains(p.Job, "rules:") != (want != rules.Default) {
			t.Errorf("with rules %d recorded, the model has the job\n%s", recorded, p.Job)
		}
	}
}
