package resolve_test

import (
	"bytes"
	"os/exec"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// throughPyYAML prints a job in three ways, with a zero byte between them.
const throughPyYAML = `
import json, sys, yaml
job = yaml.safe_load(sys.stdin)
print(yaml.safe_dump(job), yaml.safe_dump(job, allow_unicode=True, default_flow_style=None), json.dumps(job), sep="\0")
`

func TestResolvedJobsSurviveOtherTools(t *testing.T) {
	tier.From(t, tier.CI)
	t.Parallel()
	tools := [][]string{
		{tier.Program(t, "/usr/bin/python3", "Debian: python3-yaml"), "-X", "utf8", "-c", throughPyYAML},
		{tier.Program(t, "yq", "Debian: yq"), "."},
	}

	root, jobs := newRoot(t), allJobs(t)
	hubtest.Write(t, root, "odd.csv", "NO,2020,2020-01-02,1_0.5,null,Größe 😀,it's: #1,on\n"+strings.Repeat("1,2,3,4,5,6,7,yes\n2,1,4,3,7,5,1,no\n3,1,2,2,1,1,2,no\n", 20))
	hubtest.Write(t, root, "survey.csv", "08,1e3,\"wind\n(m/s)\","+strings.Repeat("How often do you ", 9)+"walk?,y\n"+strings.Repeat("1,2,3,4,5.5\n2,1,4,3,7.5\n3,1,2,2,1.5\n", 20))
	jobs["long names"] = "data: {train: survey.csv, header: true, target: y}\n"
	jobs["odd names"] = "data: {train: odd.csv, header: true, target: on, positive: yes}\noptimizer: {adamw: 5e-5}\n"

	for name, text := range jobs {
		t.Run(name, func(t *testing.T) {
			want := resolved(t, root, text).Spec.File()
			for _, tool := range tools {
				cmd := exec.CommandContext(t.Context(), tool[0], tool[1:]...)
				cmd.Stdin, cmd.Stderr = bytes.NewReader(want), t.Output()
				out, err := cmd.Output()
				noError(t, err)

				for other := range strings.SplitSeq(string(out), "\x00") {
					// TestEqualSettingsGiveOneHash shows that resolving leaves this form as it is.
					if got := resolve.Respelled(decode(t, other)).File(); !bytes.Equal(got, want) {
						t.Errorf("%s\nbecomes\n%s\nand then\n%s", want, other, got)
					}
				}
			}
		})
	}
}
