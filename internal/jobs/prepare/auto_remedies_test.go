package prepare

import (
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// linesRoot returns a data root whose table has a header and 60 lines of a format with three numbers.
func linesRoot(t *testing.T, header, format string) string {
	for i := range 60 {
		header += fmt.Sprintf(format, i*i*i%1009, i*i%13, i%2)
	}
	root := t.TempDir()
	hubtest.Write(t, root, "t.csv", header)
	return root
}

func TestRemedyForColumnsAlignedBySpaces(t *testing.T) {
	tier.Program(t, "sed", "Debian: sed")
	for header, format := range map[string]string{
		"    a    b churn \r\n":     "%5d %4d %5d\r\n",
		"a b churn\n":               "%d %d %d\n",
		"a      home town  churn\n": "%-5d  New York %-2d  %d\n",
	} {
		root := linesRoot(t, header, format)
		_, err := autoJob(t, root)
		script := regexp.MustCompile(`sed -E ['"](.*)['"] FILE`).FindStringSubmatch(fmt.Sprint(err))
		if script == nil {
			t.Fatalf("%q: %v, want a remedy", header, err)
		}
		if _, err := autoJob(t, root, "data={format: table, train: t.csv}", "recipe=autoencoder"); !strings.Contains(fmt.Sprint(err), script[0]) {
			t.Errorf("%q, for anomalies: %v, want the remedy", header, err)
		}
		converted, err := exec.Command("sed", "-E", script[1], root+"/t.csv").Output()
		if err != nil {
			t.Fatal(err)
		}
		hubtest.Write(t, root, "t.csv", string(converted))
		if j, err := autoJob(t, root); err != nil || len(j.Table.Columns) != 3 {
			t.Errorf("%q, after the remedy: %v", header, err)
		}
	}
}

func TestOneColumnWithSpacesIsNotTakenForSeveral(t *testing.T) {
	for header, format := range map[string]string{
		"phone number\n":     "%d %d%d\n",
		"churn weight\n":     "%d%d%d kg\n",
		"the home address\n": "%d%d Main%d Street\n",
		"review\n":           "Got %d.  Sent %d of %d back.\n",
	} {
		if _, err := autoJob(t, linesRoot(t, header, format)); !strings.Contains(fmt.Sprint(err), " columns are "+strings.TrimSpace(header)) {
			t.Errorf("%q: %v, want its one column", header, err)
		}
	}
}

// The job that init writes has a number of warm-up steps, and a moving average, for its own length.
func TestCompletedJobCanBeShortened(t *testing.T) {
	root := linesRoot(t, "a,b,churn\n", "%d,%d,%d\n")
	whole, err := autoJob(t, root)
	if err != nil {
		t.Fatal(err)
	}
	short, err := job.Decode("job.yaml", whole.Spec.Canonical(), []string{"epochs=2"})
	if err != nil {
		t.Fatal(err)
	}
	j, err := Resolve(t.Context(), short, root)
	if err != nil {
		t.Fatal(err)
	}
	const average = "the initial parameters still make up"
	if strings.Contains(fmt.Sprint(whole.Warnings()), average) || !strings.Contains(fmt.Sprint(j.Warnings()), average) {
		t.Errorf("the whole job has the warnings %v, and the short one %v", whole.Warnings(), j.Warnings())
	}
	if got := j.Spec.Value("schedule.cosine.max_warmup"); got != draft.MaxWarmup {
		t.Errorf("max_warmup is %v, want %v", got, draft.MaxWarmup)
	}
}
