package job

import (
	"slices"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/perf/bitrate"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Scale describes a cluster. Package prepare chooses a job's settings, such as its batch size, to suit that cluster,
// which is called planning the job. The planned job still runs on any other cluster, with the same result.
type Scale struct {
	// Machines is the number of machines, and Cores is the number of cores per machine.
	Machines, Cores int
	// Speeds holds the speed of each machine's cores, relative to the speed that the planner assumes. The last value
	// also applies to all remaining machines. Speeds is empty if all machines have the assumed speed, and also after
	// the job has been planned.
	Speeds []float64
	// BitsPerSecond is the bandwidth of a machine's network link in each direction, and Latency is the link's one-way
	// delay.
	BitsPerSecond int64
	Latency       time.Duration
	// Adjust lists the settings that the planner may change even though the job sets them explicitly. The valid names
	// are those that [AdjustableSettings] returns.
	Adjust []string
	// Planned is the number of machines that the planner decided to use. It is 0 until the job has been planned.
	Planned int
}

// DefaultLatency is the one-way delay that is assumed for a local network.
const DefaultLatency = 200 * time.Microsecond

// AdjustableSettings returns the names of the settings that the job field scale.adjust may list.
func AdjustableSettings() []string {
	return []string{"global_batch", "lanes", "lr", "warmup", "epochs", "optimizer"}
}

// NeedsPlan reports whether the job's settings have yet to be chosen for the cluster that its "scale" field describes.
func (s *Spec) NeedsPlan() bool { return s.Scale != nil && s.Scale.Planned == 0 }

// allMachines is the value of scale.machines that means all machines of the cluster to which the job is submitted.
const allMachines = "all"

// AllMachines reports whether scale.machines is "all". In that case Scale.Machines is only a placeholder. The real
// number is filled in when the job is submitted to a cluster, and the job cannot be resolved before then.
func (s *Spec) AllMachines() bool { return s.Scale != nil && s.Value("scale.machines") == allMachines }

// standInForAllMachines replaces "machines: all" with a placeholder number, because schema validation requires an
// integer there.
func standInForAllMachines(fields map[string]any) {
	if scale, _ := fields["scale"].(map[string]any); scale["machines"] == allMachines {
		scale["machines"] = int64(1)
	}
}

func scaleFields() []nn.Field {
	return []nn.Field{
		{Name: "machines", Type: nn.TypeInteger, Required: true, Min: bound(1), Max: bound(1024),
			Summary: "the number of machines to plan for, or `all` for the whole cluster. The plan uses fewer machines if more would not finish sooner"},
		{Name: "network", Type: nn.TypeText, Default: "1Gbit", Summary: "the network bandwidth of each machine, such as 100Mbit or 2.5Gbit"},
		{Name: "latency", Type: nn.TypeText, Default: "0.2ms", Summary: "the one-way network latency between the machines, which is half of the time that ping shows"},
		{Name: "cores", Type: nn.TypeInteger, Default: 16, Min: bound(1), Max: bound(1024), Summary: "the number of CPU cores in each machine"},
		{Name: "speeds", Type: nn.TypeNumbers, Min: bound(defaults.MinSpeed), Max: bound(defaults.MaxSpeed),
			Summary: "the relative speed of each machine, if the machines differ. A speed of 1 stands for cores with AVX-512. If the list is too " +
				"short, its last value applies to the remaining machines"},
		{Name: "adjust", Type: nn.TypeTexts,
			Summary: "the settings that lockstep may change for the cluster even though you set them yourself. You can list any of " + strings.Join(AdjustableSettings(), ", ")},
		{Name: "planned", Type: nn.TypeInteger, Min: bound(1), Max: bound(1024),
			Summary: "the number of machines that lockstep decided to use. lockstep fills in this field, and does not plan a job again if the field is set"},
	}
}

func (d *decoder) scale() *Scale {
	fields := d.Mapping("scale")
	if fields == nil {
		return nil
	}
	s := &Scale{Machines: fields.Int("machines"), Cores: fields.Int("cores"), Speeds: fields.Floats("speeds"), Adjust: fields.Texts("adjust"), Planned: fields.Int("planned")}
	// If the value is not a string, schema validation has already reported it.
	if text, ok := fields["network"].(string); ok {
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
