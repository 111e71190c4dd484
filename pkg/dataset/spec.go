package dataset

import (
	"fmt"
	"slices"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/arrays"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/idx"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/images"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/interactions"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/language"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/series"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/tables"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/tagged"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/text"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Spec holds the data section of a job.
type Spec struct {
	// Format is the name of a format of the Catalogue.
	Format string
	// Name refers to a named dataset of a cluster, such as "clothes" or "clothes@2", within
	// which the files lie. If it is empty, they are files of the user's own.
	Name string
	// Train and Test say where the records are. The zero Test means that there is
	// no test set.
	Train, Test Files
	// Validation records, if there are any, are evaluated after every epoch, and decide on
	// early stopping and the learning rate. The test set is then measured once, at the end.
	Validation Files
	// Refit means that the job ends by training on all records of Train. It is false if none are held out.
	Refit bool
	// Splitter is the version of the rules by which records are held out at random; 0 is the newest.
	Splitter int
	// Preshuffle applies to the records that are trained on. Held-out ones keep the order of their files.
	Preshuffle Preshuffle
	// Options are the settings of the format: *IDX, *CSV, …
	Options Options
	// TokenizerFile names a model file that holds the pretrained tokenizers. If it is "", they are read
	// from the files of their models.
	TokenizerFile string
	// Scope says which files may be read, and where they lie; nil allows all.
	Scope *pathscope.Scope
	// Decoding holds this machine's settings for format images.
	Decoding Decoding
}

// hooks returns those of the format. A spec without options has none.
func (s *Spec) hooks() core.Hooks {
	if s.Options == nil {
		return core.Hooks{}
	}
	return s.Options.Reader().Hooks
}

// classFormat is the class of the entries for formats.
const classFormat = "format"

// formats returns the table of formats, by name. A new format is a package in internal
// and an entry here.
func formats() []core.Format {
	return []core.Format{arrays.Format(), tables.Format(), idx.Format(), images.Format(), interactions.Format(), language.Format(), series.Format(), tables.TableFormat(), tagged.Format(), text.Format()}
}

// sharedFormats is the table for lookups, of which decoding one job makes several. It is read-only, so
// functions that return parts of the table call formats instead.
var sharedFormats = sync.OnceValue(formats)

// Catalogue lists the formats and the augmentations that a job file can name, in
// the order of the documentation.
func Catalogue() []nn.Entry {
	var all []nn.Entry
	for _, f := range formats() {
		f.Class = classFormat
		all = append(all, f.Entry)
	}
	return append(all, Augmentations()...)
}

// Has reports whether the format of that name has a field.
func Has(name, field string) bool {
	return slices.ContainsFunc(sharedFormats(), func(f core.Format) bool {
		return f.Name == name && slices.ContainsFunc(f.Fields, func(f nn.Field) bool { return f.Name == field })
	})
}

// Decode makes a Spec of the data section of a job, as YAML or JSON decode it. A
// field that is nil counts as not given. It reports all that is wrong, as Errors;
// the paths begin with "data".
func Decode(section map[string]any) (Spec, error) {
	given := map[string]any{}
	for key, value := range section {
		if value != nil {
			given[key] = value
		}
	}
	data := nn.Field{Name: "data", Type: nn.TypeFormat}
	args, wrong := nn.Check("", map[string]any{data.Name: given}, []nn.Field{data}, Catalogue())
	if len(wrong) > 0 {
		return Spec{}, errorsOf(wrong)
	}
	return NewSpec(args.Node(data.Name))
}

// NewSpec makes a Spec of a node whose kind is a format of the Catalogue. It
// reports all that is wrong, as Errors.
func NewSpec(n nn.Node) (Spec, error) {
	all := sharedFormats()
	i := slices.IndexFunc(all, func(f core.Format) bool { return f.Name == n.Kind })
	if i < 0 {
		return Spec{}, Errors{{Path: n.Path, Msg: fmt.Sprintf("unknown format %q", n.Kind)}}
	}
	a, wrong := all[i].Args(n)
	errs := errorsOf(wrong)
	if len(errs) > 0 {
		return Spec{}, errs
	}
	bad := func(field, format string, args ...any) {
		errs = append(errs, &Error{Path: n.Path + "." + field, Msg: fmt.Sprintf(format, args...)})
	}
	spec := Spec{Format: n.Kind, Name: a.Text("name"), Train: filesOf(a.Mapping("train")), Test: filesOf(a.Mapping("test")), Validation: filesOf(a.Mapping("validation"))}
	if n.Kind == tables.TableName {
		spec.Format = tables.Name
	}
	if a.Has("splitter") && a.Int("splitter") == core.FirstSplitter {
		spec.Splitter = core.FirstSplitter
	}
	spec.Refit = a.Has("refit") && a.Bool("refit") && (core.HeldOut(spec.Test) || core.HeldOut(spec.Validation))
	if a.Has("name") {
		checkName(spec, bad)
	}
	checkFiles(spec, a, bad)
	spec.Options = all[i].Decode(a, bad)
	if spec.Splitter == core.FirstSplitter && spec.needsExactSplit() {
		bad("splitter", "1 has no folds, no split by time, and stratifies only the classes of a test set; remove it")
	}
	if len(errs) > 0 {
		return Spec{}, errs
	}
	return spec, nil
}

// errorsOf returns what nn.Check found as Errors.
func errorsOf(errs nn.Errors) Errors {
	var out Errors
	for _, e := range errs {
		out = append(out, &Error{Path: e.Path, Msg: e.Msg, Err: e})
	}
	return out
}
