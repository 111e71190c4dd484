package job

import (
	"slices"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/perf/bitrate"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Scale describes the cluster that a job is planned for. Package prepare makes the plan. The job still
// runs on any cluster, with the same result.
type Scale struct {
	// Machines is the number of machines, and Cores that of the cores of each.
	Machines, Cores int
	// Speeds has the speed of each machine's cores, over that which plans assume. The last value also stands for all
	// further machines. It is empty if they have the assumed speed, and once the plan is made.
	Speeds []float64
	// BitsPerSecond is the rate of a machine's link in each direction, and Latency its one-way delay.
	BitsPerSecond int64
	Latency       time.Duration
	// Adjust lists those of AdjustableSettings that the plan may change although the job names them.
	Adjust []string
	// Planned is the number of machines that the plan uses; 0 until the plan is made.
	Planned int
}

// DefaultLatency is that of a local network.
const DefaultLatency = 200 * time.Microsecond

// AdjustableSettings returns the words that scale.adjust may list.
func AdjustableSettings() []string {
	return []string{"global_batch", "lanes", "lr", "warmup", "epochs", "optimizer"}
}

// NeedsPlan reports whether the job has the field scale, and its settings have not been chosen yet.
func (s *Spec) NeedsPlan() bool { return s.Scale != nil && s.Scale.Planned == 0 }

// allMachines is the value of scale.machines that asks a cluster.
const allMachines = "all"

// AllMachines reports whether scale.machines is "all". Scale.Machines is then only a placeholder: submitting
// the job replaces it, and until then the job cannot be resolved.
func (s *Spec) AllMachines() bool { return s.Scale != nil && s.Value("scale.machines") == allMachines }

// standInForAllMachines lets "all" pass the check of an integer.
func standInForAllMachines(fields map[string]any) {
	if scale, _ := fields["scale"].(map[string]any); scale["machines"] == allMachines {
		scale["machines"] = int64(1)
	}
}

func scaleFields() []nn.Field {
	return []nn.Field{
		{Name: "machines", Type: nn.TypeInteger, Required: true, Min: bound(1), Max: bound(1024),
			Summary: "the number of machines to plan for, or all for those of the cluster; the plan uses fewer if more would not finish sooner"},
		{Name: "network", Type: nn.TypeText, Default: "1Gbit", Summary: "the rate of each machine's link, such as 100Mbit or 2.5Gbit"},
		{Name: "latency", Type: nn.TypeText, Default: "0.2ms", Summary: "the one-way delay between the machines, half of what ping shows"},
		{Name: "cores", Type: nn.TypeInteger, Default: 16, Min: bound(1), Max: bound(1024), Summary: "the cores of each machine"},
		{Name: "speeds", Type: nn.TypeNumbers, Min: bound(defaults.MinSpeed), Max: bound(defaults.MaxSpeed),
			Summary: "for uneven machines: the speed of each, where 1 means cores with AVX-512. The last value also stands for all further machines"},
		{Name: "adjust", Type: nn.TypeTexts,
			Summary: "settings that the job names for one machine, and that the plan may change: any of " + strings.Join(AdjustableSettings(), ", ")},
		{Name: "planned", Type: nn.TypeInteger, Min: bound(1), Max: bound(1024),
			Summary: "written into the resolved job: the number of machines that the plan uses. A job that has it is not planned again"},
	}
}

func (d *decoder) scale() *Scale {
	fields := d.Mapping("scale")
	if fields == nil {
		return nil
	}
	s := &Scale{Machines: fields.Int("machines"), Cores: fields.Int("cores"), Speeds: fields.Floats("speeds"), Adjust: fields.Texts("adjust"), Planned: fields.Int("planned")}
	if text, ok := fields["network"].(string); ok { // otherwise its type is wrong, which has been reported
		if err := (*bitrate.Rate)(&s.BitsPerSecond).Set(text); err != nil {
			d.fail("scale.network", "%v", err)
		}
	}
	if text, ok := fields["latency"].(string); ok {
		var err error
		if s.Latency, err = time.ParseDuration(text); err != nil || s.Latency < 0 || s.Latency > time.Minute {
			d.fail("scale.latency", "%.70q is not a latency; expected a time of at most 60s with its unit, such as 0.2ms or 50ms", text)
		}
	}
	for _, name := range s.Adjust {
		if !slices.Contains(AdjustableSettings(), name) {
			d.fail("scale.adjust", "%.70q cannot be adjusted; expected any of %s", name, strings.Join(AdjustableSettings(), ", "))
		}
	}
	return s
}
