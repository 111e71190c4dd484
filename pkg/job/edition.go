package job

import (
	"cmp"
	"fmt"
	"strconv"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/base/rules"
)

// checkEdition reports whether this program supports the job's edition (its numerics version), and records an error if
// not. It runs before validation: a job for a newer edition may have unknown fields, and errors about those fields
// would hide the real cause.
func checkEdition(root *node, ps *problems) bool {
	stated, err := strconv.Atoi(fmt.Sprint(scalarOf(root.field("edition"))))
	if err != nil || stated <= edition.Newest {
		return true
	}

	ps.add(root.locate("edition"), "edition: the job needs edition %d of lockstep's arithmetic, but lockstep %s supports only "+
		"editions up to %d; install a newer release",
		stated, buildinfo.Number, edition.Newest)
	return false
}

// edition returns the job's edition, which is the version of the numerics. If the job does not state one, the result is
// the edition that its fields imply.
//
// Only the fields of releases 0.8 to 0.11 imply an edition, and they must keep doing so, because model files contain it.
// Later fields are listed in features.
func (d *decoder) edition() int {
	stated := d.Int("edition")
	field, needed := d.fieldOfEdition13(), 13
	if field == "" {
		field, needed = d.fieldOfEdition12(), 12
	}
	if field == "" {
		field, needed = d.fieldOfEdition11(), 11
	}
	if field == "" {
		field, needed = d.fieldOfEdition10(), 10
	}
	if field == "" {
		return cmp.Or(stated, edition.First)
	}

	// The first edition differs from the next four only in its int8 products.
	if stated == edition.First && d.Text("precision") != "float32" {
		d.fail("edition", "is %d, but %s needs edition %d. Remove that setting, or remove `edition` so that lockstep chooses "+
			"a suitable one", stated, field, needed)
	}
	// The job may state a lower edition (numerics version) than its fields need. It is safe to use the edition that the
	// fields need, because editions 10 to 13 compute the same results. A later edition is never implied.
	return max(stated, needed)
}

// fieldOfEdition13 returns the name of a field in the job that release 0.10 does not support, or "" if there is none. A
// job with such a field needs workers that support edition 13 of the numerics.
func (d *decoder) fieldOfEdition13() string {
	// Without tokens the field is only a request, which resolving removes before any worker sees the job.
	if prefix := d.root.field("shared_prefix"); prefix.field("tokens") != nil && scalarOf(prefix.field("enabled")) != false {
		return "shared_prefix"
	}
	return ""
}

// fieldOfEdition12 returns the name of a field in the job that release 0.9 does not support, or "" if there is none. A
// job with such a field needs workers that support edition 12 of the numerics.
func (d *decoder) fieldOfEdition12() string {
	data, start := d.root.field("data"), d.root.field("start")
	for _, name := range []string{"zones", "compact", "other_columns", "other_type"} {
		if data.field(name) != nil {
			return "data." + name
		}
	}

	switch {
	case start.field("grow") != nil:
		return "start.grow"
	case start.field("epoch") != nil:
		return "start.epoch"
	case start.field("step") != nil:
		return "start.step"
	case data.field("black_level") != nil || data.field("image").field("black_level") != nil:
		return "black_level"
	case data.field("skip_unlabeled") != nil:
		return "data.skip_unlabeled"
	case fmt.Sprint(scalarOf(data.field("decoder"))) == "3":
		return "data.decoder"
	}
	return ""
}

// fieldOfEdition11 returns the name of a field in the job that release 0.8 does not support, or "" if there is none. A
// job with such a field needs workers that support edition 11 of the numerics.
func (d *decoder) fieldOfEdition11() string {
	if d.root.field("preshuffle") != nil {
		return "preshuffle"
	}
	if data := d.root.field("data"); data.field("bit_depth") != nil || data.field("image").field("bit_depth") != nil {
		return "bit_depth"
	}
	if d.root.field("feed") != nil && d.root.field("scale") != nil {
		return "scale with feed"
	}
	if d.dataRules() > rules.NewestOfTables {
		return "data.rules"
	}
	return ""
}

// fieldOfEdition10 returns the name of a field in the job that release 0.7 does not support, or "" if there is none. A
// job with such a field needs workers that support edition 10 of the numerics.
func (d *decoder) fieldOfEdition10() string {
	if d.root.field("feed") != nil {
		return "feed"
	}
	if d.root.field("start").field("optimizer") != nil {
		return "start.optimizer"
	}
	if d.dataRules() > rules.Default {
		return "data.rules"
	}
	return ""
}

// dataRules returns the value of the field data.rules, or 0 if the field is absent.
func (d *decoder) dataRules() rules.Version {
	// Ignore the error: schema validation reports a value that is not an integer.
	v, _ := strconv.Atoi(fmt.Sprint(scalarOf(d.root.field("data").field("rules"))))
	return rules.Version(v)
}

// hasOutlierChannels reports whether int8 quantization should treat outlier channels specially (see
// nn.Spec.OutlierChannels). That applies only to jobs that start from existing weights, because random initial weights
// have no outliers.
func (s *Spec) hasOutlierChannels() bool {
	given := len(s.Pretrained) > 0 || s.Start.Weights != ""
	traits := edition.Job{QuantizedStart: given && (s.Net.Int8 || s.Net.Mixed)}
	return edition.OutlierChannels.In(s.Edition) && edition.OutlierChannels.Touches(traits)
}

// WithoutImpliedEdition returns the job without its field "edition", if the job has the same edition without it.
func (s *Spec) WithoutImpliedEdition() *Spec {
	if implied, err := s.With(Setting{Path: "edition"}); err == nil && implied.Edition == s.Edition {
		return implied
	}
	return s
}
