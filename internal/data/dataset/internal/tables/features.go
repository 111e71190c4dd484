package tables

import (
	"context"
	"slices"
	"strconv"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/stats"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

func featuresField() nn.Field {
	return nn.Field{Name: "hf_features", Type: nn.TypeBoolean, Default: false,
		Summary: "uses the column types that Hugging Face datasets store in Parquet files. A ClassLabel is read as its class name, with -1 as " +
			"missing, and an Image is read as one image column. lockstep turns this on when you train directly from a data file"}
}

// Features returns the column types that follow from the Hugging Face feature metadata of a Parquet table. It reads no
// rows, and returns nil for other file formats.
func Features(ctx context.Context, o CSV, e *core.Env, from core.Split) (map[string]string, error) {
	// Return early for other formats, which have no such metadata and may be slow to open.
	if is, err := isParquet(ctx, &o, e, from); !is || err != nil {
		return nil, err
	}
	// Marking the rows as unlabeled skips the pass that searches for total rows.
	o.HFFeatures, o.sniff, o.unlabelled = true, true, true
	rows, err := csvSource{WithDefaults(&o), e, from}.rows(ctx, "reading", nil)
	if err != nil {
		return nil, err
	}
	return featureTypes(rows), rows.Close()
}

// isParquet reports whether the first file of a table begins like a Parquet file.
func isParquet(ctx context.Context, o *CSV, e *core.Env, from core.Split) (bool, error) {
	files, _, err := tablefile.List(ctx, e.Dir, tablefile.File{Field: from.Path, Name: from.Files.Path}, ReadOptions(o))
	if err != nil {
		return false, err
	}
	file, err := e.Dir.Open(from.Path, files[0].Name)
	if err != nil {
		return false, err
	}
	return file.Is(filekind.Parquet), file.Close()
}

func featureTypes(rows *tablefile.Rows) map[string]string {
	types := map[string]string{}
	for at, c := range rows.Columns {
		if c.Feature != "" {
			types[rows.Names[at]] = c.Feature
		}
	}
	return types
}

// profiledField returns a field of the current row in the form that the profiler needs. It replaces an embedded image
// with its fingerprint, because the profiler keeps many values in memory. It quotes a class name such as NA, which
// would otherwise be mistaken for a missing value.
func profiledField(rows *tablefile.Rows, at int) string {
	switch field, feature := canonicalField(rows, at), rows.Columns[at].Feature; {
	case field == "" || feature == "":
		return field
	case feature == core.ColImage:
		return "image " + strconv.FormatUint(stats.Fingerprint([]byte(field)), 16)
	case slices.Contains(rows.Options.MissingWords, field):
		return unicode15.Quote(field)
	default:
		return field
	}
}

// unlabeled is the explanation that error messages give when a Hugging Face ClassLabel column has no value.
const unlabeled = "Hugging Face datasets write -1 for labels that they do not publish; use predict for such a split, and evaluate on another"

// checkLabeled returns an explanatory error if a split is empty because its Hugging Face ClassLabel column has no
// labels.
func (c *RowEncoder) checkLabeled(empty bool) error {
	for _, col := range c.required {
		if empty && col.Dropped > 0 && c.Rows.Columns[col.At].Feature == core.ColCategory {
			return c.Rows.Source.Errorf("column %q has no values. %s", col.Name, unlabeled)
		}
	}
	return nil
}

// describeFeatures corrects the profile t for the columns whose type comes from Hugging Face feature metadata rather
// than from inference.
func describeFeatures(t *profile.Table, rows *tablefile.Rows, given map[string]string) {
	for at, own := range rows.Columns {
		c := &t.Columns[at]
		if own.Feature == core.ColImage {
			c.Examples = nil
		}
		if own.Feature != "" && given[c.Name] == "" {
			c.Reason = "by its Hugging Face feature"
		}
		if own.Feature != "" && c.Task == profile.Binary && len(own.Classes) > 2 {
			c.Task = profile.Multiclass
		}
	}
}
