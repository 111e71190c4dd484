package datacmd

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/jobtext"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// compactLayers shortens a network's table of layers by merging the backbone layers of each pretrained model into a
// single row.
func compactLayers(spec *job.Spec, rows []nn.Row) (compact []nn.Row) {
	backbone := map[string]*job.Pretrained{}
	for i, p := range spec.Pretrained {
		for _, l := range p.Network.Layers {
			if s, ok := p.Network.Source(l.Name + ".weight"); ok && (s.New || s.Optional) {
				break
			}
			backbone[l.Name] = &spec.Pretrained[i]
		}
	}
	var previous *job.Pretrained
	for _, row := range rows {
		p := backbone[row.Name]
		if p != nil && p == previous {
			row.Params += compact[len(compact)-1].Params
			compact = compact[:len(compact)-1]
		}
		previous = p
		if p != nil {
			row.Name, row.Kind = cmp.Or(p.Name, "pretrained"), fmt.Sprintf("%s, %s", p.Network.Family, p.Mode)
		}
		compact = append(compact, row)
	}
	return compact
}

// printResolved prints a job with all defaults filled in, if the job uses a pretrained model. It omits checksums,
// the models' configurations and the tokens of a shared prefix.
func printResolved(out io.Writer, spec *job.Spec) error {
	if len(spec.Pretrained) == 0 {
		return nil
	}
	var omit []job.Setting
	for _, p := range spec.Pretrained {
		omit = append(omit, job.Setting{Path: p.Path + ".sha256"}, job.Setting{Path: p.Path + ".config"})
	}
	for i := range spec.Data.Tokenizers() {
		omit = append(omit, job.Setting{Path: fmt.Sprintf("data.tokenizers[%d].sha256", i)})
	}
	if spec.Net.Prefix != nil {
		// Without its tokens the field could be an empty mapping, which looks as if the job had no prefix.
		omit = append(omit, job.Setting{Path: "shared_prefix", Value: true})
	} else if spec.Data.Format == "language" {
		omit = append(omit, job.Setting{Path: "shared_prefix", Value: false})
	}
	short, err := spec.With(omit...)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(out, "\nthe job with its defaults:\n  %s\n", strings.ReplaceAll(strings.TrimSpace(string(jobtext.Portable(short.Canonical()))), "\n", "\n  "))
	return err
}
