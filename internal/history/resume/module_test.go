package resume

import (
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
)

func TestAScriptThatStartsOverIsTold(t *testing.T) {
	call := func(folder, settings string) *Successor {
		n := successor(t, "", "start.weights=start.safetensors; "+settings)
		n.Job.Source = folder + "/job.yaml"
		return n
	}

	for _, c := range []struct{ begunBy, folder, settings, want string }{
		{buildinfo.Number, "lockstep-b", "seed=77", "torch.manual_seed"},
		{buildinfo.Number, "lockstep-b", "epochs=77", "same settings and batches"},
		{buildinfo.Number, "lockstep-b", "seed=77; start.optimizer=true", "a checkpoint of its own"},
		{"", "lockstep-b", "epochs=77", "finish it with that release"},
		{buildinfo.Number, "lockstep-b", "name=other", ""},
		{buildinfo.Number, "saved", "seed=77", ""},
	} {
		s, said := newStore(t)
		k := killed(t, s, call("lockstep-a", "").Job)
		k.BegunBy = c.begunBy
		must(t, k.Save())

		s.MentionChanged(call(c.folder, c.settings), nil)
		if got := said.String(); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%+v: said %q", c, got)
		}
	}
}
