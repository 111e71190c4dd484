package modelcmd

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// exportGGUF writes a language model as a GGUF file, together with a Modelfile for Ollama.
func exportGGUF(cmd *cobra.Command, u modelUse, path, matrices string) error {
	if err := u.guard(cmd.Context(), u.outputs); err != nil {
		return err
	}
	parts, err := u.streamedParts()
	if err != nil {
		return err
	}
	convert := func(o model.GGUFOptions) (*model.GGUF, error) { return model.NewGGUF(parts, o) }
	measure := func() []string { return u.int8Notes(cmd.Context(), parts) }
	if parts.Data == nil {
		m, err := u.open(cmd.Context())
		if err != nil {
			return err
		}
		defer m.Close()
		convert = m.GGUF
		measure = func() []string { return differenceNotes(m.Model) }
	}
	g, err := convert(model.GGUFOptions{Type: strings.ToLower(matrices)})
	if err != nil {
		return usererr.Usage(err)
	}
	if err := outfile.Replace(path, g.Write); err != nil {
		return err
	}
	text := g.Modelfile("./" + filepath.Base(path))
	modelfile := strings.TrimSuffix(path, ".gguf") + ".Modelfile"
	origin := &outfile.Origin{Source: path}
	if err := origin.Replace(cmd.Context(), modelfile, cmd.ErrOrStderr(), atomicfile.Bytes([]byte(text))); err != nil {
		return err
	}
	written := fmt.Sprintf("%s: written; run it with `llama-server -m %[1]s`, or `ollama create NAME -f %s`", path, modelfile)
	_, err = fmt.Fprintln(cmd.OutOrStdout(), strings.Join(slices.Concat([]string{written}, measure(), g.Notes), "\nnote: "))
	return err
}

// int8Notes returns a note on how much an int8 model's results differ from those of its export, which has the original
// weights. Measuring that requires loading the model, so it is skipped if memory is short.
func (u modelUse) int8Notes(ctx context.Context, streamed model.Parts) []string {
	plan, err := streamed.Job.CheckInput(dataset.InputOf(streamed.Data), 1)
	if err != nil || plan.Int8Weights() == 0 {
		return nil
	}
	const bytesPerWeight = 8 // Each weight is held both in int8 and in float32, and the rest is a safety margin.
	if memory := machine.Memory(); memory > 0 && bytesPerWeight*float64(plan.Int8Weights()) > float64(memory) {
		return []string{int8Note + " Memory is too small to measure the difference."}
	}

	m, err := u.open(ctx)
	if err != nil {
		return []string{fmt.Sprintf("%s The difference was not measured: %v.", int8Note, err)}
	}
	defer m.Close()
	return differenceNotes(m.Model)
}

// differenceNotes returns a note on how much a loaded int8 model's results differ from those of its export. It returns
// nil if there is nothing to report.
func differenceNotes(m *model.Model) []string {
	if measured := m.ExportDifference(); measured != "" {
		return []string{int8Note + " " + measured}
	}
	return nil
}

// streamedParts reads the parts of a model file while leaving its weight matrices on disk. The result's Data field is
// nil if the file alone does not describe the model, and the caller must then load the model in full.
func (u *modelUse) streamedParts() (parts model.Parts, err error) {
	if u.path == "" || u.isPublished() || u.job.Path != "" || len(u.job.Overrides) > 0 {
		return parts, nil
	}
	file, err := model.ReadFileFor(u.path, model.Int8)
	if err != nil {
		return parts, u.unreadable(err)
	}
	parts.Name, parts.Weights = model.NameOf(u.path), file.Weights
	if parts.Job, err = u.spec(file); err == nil {
		parts.Data, _ = file.Data() // Ignore the error. The caller then falls back to open, which reports it.
	}
	return parts, err
}
