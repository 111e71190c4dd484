package cli

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/submission/estimate"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

func TestValidatePredictsTheDuration(t *testing.T) {
	out, err := typed(t, "validate", "--json", "../../examples/digits/job.yaml")
	var got struct{ Duration estimate.Report }
	if err == nil {
		err = json.Unmarshal([]byte(out), &got)
	}
	if err != nil || !got.Duration.Timed || len(got.Duration.Estimates) != 5 {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, e := range got.Duration.Estimates {
		if e.Seconds < 948*e.StepSeconds || e.StepSeconds <= 0 || e.Machines == 32 && e.Limit == "" { // it has 8 lanes
			t.Errorf("%+v", e)
		}
	}
}

func TestTheAnnouncedSpeedupIsThatOfTheTable(t *testing.T) {
	for cores, network := range map[string]string{"2": "1Gbit", "16": "10Gbit"} {
		out, err := typed(t, "validate", "../../examples/digits/job.yaml", "--epochs", "200", "--adjust",
			"--machines", "8", "--network", network, "--set", "scale.cores="+cores)
		announced := regexp.MustCompile(`an estimated ([\d.]+) times as fast`).FindStringSubmatch(out)
		row := regexp.MustCompile(`with plan +8 with ` + cores + ` cores .* s +([\d.]+) `).FindStringSubmatch(out)
		if err != nil || announced == nil || row == nil {
			t.Fatalf("%s cores: the note or the row is missing: %v\n%s", cores, err, out)
		}
		if announced[1] != row[1] {
			t.Errorf("%s cores: the note says %s, but the table says %s:\n%s", cores, announced[1], row[1], out)
		}
	}
}

func TestValidatePredictsThePlannedCluster(t *testing.T) {
	tier.From(t, tier.CI)
	const file = "../../examples/digits/job.yaml"
	out, err := typed(t, "validate", "--json", file, "--machines", "4", "--network", "100Mbit", "--network-latency", "25ms")
	var got struct{ Duration estimate.Report }
	if err == nil {
		err = json.Unmarshal([]byte(out), &got)
	}
	if all := got.Duration.Estimates; err != nil || len(all) != 6 || all[5].Machines != 4 || all[5].LinkGbit != 0.1 || all[5].Latency != "25ms" || all[5].Seconds <= 0 {
		t.Errorf("%v\n%s", err, out)
	}
	for latency, rows := range map[string]int{"25ms": 1, "200µs": 0} { // the table always has the latter
		out, err := typed(t, "validate", file, "--machines", "8", "--network-latency", latency)
		if err != nil || strings.Count(out, "1 Gbit/s, "+latency) != rows {
			t.Errorf("want %d rows with %s: %v\n%s", rows, latency, err, out)
		}
	}
	if _, err := typed(t, "validate", file, "--machines", "4", "--network", "100"); err == nil || !strings.Contains(err.Error(), "needs a unit") {
		t.Errorf("a rate without a unit: %v", err)
	}
}
