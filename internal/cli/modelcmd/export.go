package modelcmd

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lockstep-ml/lockstep/internal/format/onnx/exporter"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/task/tasks"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

const exportHelp = `Write a model for other programs. Without MODEL, the weights are those that the job
starts from.

--onnx writes a graph that other programs can run (see docs/use/export.md). With --raw, it takes
the columns of a table by name, and returns classes or values in the units of the data. Without
it, the graph is the network alone: it expects records that are ranked, scaled and encoded as in
training. The metadata field lockstep.fit of the file says how.

--hf writes a fine-tuned pretrained model as a folder for transformers, timm or
sentence-transformers, with its labels, tokenizer or preprocessing, and a model card
(see docs/use/export.md). LoRA is merged into the weights, unless --adapter is given.

--gguf writes a fine-tuned language model as one file for llama.cpp, Ollama and LM Studio,
with LoRA merged, its tokenizer and its chat template. Beside NAME.gguf it writes
NAME.Modelfile, for "ollama create".`

// NewExport returns the `lockstep export` command.
func NewExport(r job.Reader) *cobra.Command {
	u := modelUse{job: jobfile.File{Reader: r}}
	var toONNX, toSafetensors, toFolder, toGGUF, ggufType string
	var options model.HuggingFaceOptions
	var raw bool
	cmd := &cobra.Command{
		Use:   "export [MODEL] (--onnx FILE | --hf DIR | --gguf FILE | --safetensors FILE)",
		Short: "Write a model for other programs, as ONNX, a Hugging Face folder, GGUF or safetensors",
		Long:  exportHelp,
		Example: `  lockstep export digits.safetensors --onnx digits.onnx
  lockstep export housing.safetensors --onnx housing.onnx --raw
  lockstep export intents.safetensors --hf intents --records test.csv
  lockstep export chats.safetensors --gguf chats.gguf --gguf-type q8_0`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 1 {
				return fmt.Errorf("export takes only the model as an argument, but also got %s; name the file to write with "+
					"--onnx, --hf, --gguf or --safetensors, as in --onnx model.onnx. Give a job file with --job, and records for --hf with --records", args[1])
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case toGGUF == "" && ggufType != "":
				return usererr.Usage(errors.New("--gguf-type can only be used together with --gguf FILE"))
			case toONNX == "" && raw:
				return usererr.Usage(errors.New("--raw can only be used together with --onnx FILE"))
			case toONNX+toSafetensors+toFolder+toGGUF == "":
				return usererr.Usage(errors.New("nothing to write: give --onnx FILE or --safetensors FILE, or --hf DIR, or --gguf FILE"))
			case toFolder == "" && (options.Adapter || options.Base != "" || u.records != ""):
				return usererr.Usage(errors.New("--adapter, --base and --records can only be used together with --hf DIR"))
			}
			u.path, u.labeled = strings.Join(args, ""), u.records != ""
			u.outputs = []outfile.Output{
				{Flag: "--hf", Path: toFolder},
				{Flag: "--gguf", Path: toGGUF, Kind: outfile.GGUF},
				{Flag: "--onnx", Path: toONNX, Kind: outfile.ONNX},
				{Flag: "--safetensors", Path: toSafetensors, Kind: outfile.ModelFile, Successor: true},
			}
			if toGGUF != "" {
				if err := exportGGUF(cmd, u, toGGUF, ggufType); err != nil || toONNX+toSafetensors+toFolder == "" {
					return err
				}
			}
			return exportLoaded(cmd, &u, toONNX, toSafetensors, toFolder, raw, options)
		},
	}
	u.addJob(cmd)
	u.addCompute(cmd)
	cmd.Flags().Lookup("precision").Usage = "float32 or int8, for the metrics of --records; the weights are never quantized"
	cmd.Flags().StringVar(&toONNX, "onnx", "", "ONNX file to write")
	cmd.Flags().BoolVar(&raw, "raw", false, "with --onnx: take the raw columns of a table, and return classes or values in the units of the data")
	cmd.Flags().StringVar(&toSafetensors, "safetensors", "", "safetensors file to write")
	cmd.Flags().StringVar(&toFolder, "hf", "", "new folder to write for transformers, timm or sentence-transformers")
	cmd.Flags().StringVar(&toGGUF, "gguf", "", "GGUF file to write for llama.cpp, Ollama and LM Studio")
	cmd.Flags().StringVar(&ggufType, "gguf-type", "", "with --gguf: f16 (the default) or q8_0")
	cmd.Flags().BoolVar(&options.Adapter, "adapter", false, "with --hf: write LoRA as a PEFT adapter instead of merging it")
	cmd.Flags().StringVar(&options.Base, "base", "", "with --hf: the name of the base model, if it was a local folder")
	cmd.Flags().StringVar(&u.records, "records", "", "with --hf: labeled records whose metrics go into the model card")
	return cmd
}

// exportLoaded loads the model into memory and exports it. It handles every format except GGUF, which can be written
// without loading the model.
func exportLoaded(cmd *cobra.Command, u *modelUse, toONNX, toSafetensors, toFolder string, raw bool, options model.HuggingFaceOptions) error {
	m, err := u.open(cmd.Context())
	if err != nil {
		return err
	}
	defer m.Close()
	if toFolder != "" {
		if err := exportFolder(cmd, m, toFolder, options); err != nil {
			return err
		}
	}
	if raw {
		if err := exportRaw(cmd.OutOrStdout(), m.Model, toONNX); err != nil {
			return err
		}
		toONNX = ""
	}
	if err := export(cmd.OutOrStdout(), m.Model, toONNX, toSafetensors); err != nil {
		return err
	}
	if check := tasks.Of(m.Job()).ONNX; check != nil && toONNX != "" {
		// Ignore the error, because writing the ONNX file would already have failed with it.
		if warning, _ := check(m); warning != "" {
			fmt.Fprintln(cmd.ErrOrStderr(), "lockstep: warning:", warning)
		}
	}
	if m.Labels() != nil && (raw || toONNX != "" || toFolder != "") {
		fmt.Fprintln(cmd.OutOrStdout(), "note:", thresholdsNote)
	}
	if m.Plan().Int8Weights() > 0 && (raw || toONNX != "" || toFolder != "" || u.precision != "") {
		_, err = fmt.Fprintln(cmd.OutOrStdout(), "note:", int8Note, m.ExportDifference())
	}
	return err
}

// thresholdsNote is printed when a multi-label classifier is exported.
const thresholdsNote = "predict a label if its probability is above its threshold. A Hugging Face folder lists the thresholds as label_thresholds, and an ONNX file has them in its metadata as lockstep.thresholds."

// int8Note is the first part of the note that is printed when an int8 model is exported. The second part comes from
// Model.ExportDifference, which measures how much the export's results differ from the int8 model's.
const int8Note = "exports have the original weights, not int8 ones; other programs give the results of --precision float32."

// exportFolder writes a Hugging Face folder.
func exportFolder(cmd *cobra.Command, m *opened, dir string, o model.HuggingFaceOptions) (err error) {
	if m.use.records != "" {
		if o.Evaluation, err = m.evaluate(cmd.Context()); err != nil {
			return badData(err)
		}
	}
	if err := m.WriteHuggingFace(dir, o); errors.As(err, new(*fs.PathError)) {
		return err
	} else if err != nil {
		return usererr.Usage(err)
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s: written; its README.md says how to load it\n", dir)
	if note, _ := model.CheckHuggingFace(model.Parts{Job: m.Job(), Data: m.Data(), Plan: m.Plan()}, o); note != "" && err == nil {
		_, err = fmt.Fprintf(cmd.OutOrStdout(), "note: %s\n", note)
	}
	return err
}

// export writes the model as ONNX and as safetensors. A format is skipped if its path is empty.
func export(out io.Writer, m *model.Model, toONNX, toSafetensors string) error {
	if toSafetensors != "" {
		if err := outfile.Replace(toSafetensors, m.WriteSafetensors); err != nil {
			return err
		}
		if _, err := fmt.Fprintf(out, "%s: %s\n", toSafetensors, display.Plural(len(m.Plan().Tensors()), "tensor")); err != nil {
			return err
		}
	}
	if toONNX == "" {
		return nil
	}
	if err := outfile.Replace(toONNX, m.WriteONNX); err != nil {
		return err
	}
	inputs, outputs := exporter.Ports(m.Plan())
	var ports []string
	for _, p := range append(inputs, outputs...) {
		ports = append(ports, p.Name+" "+strings.Join(p.Shape, "x"))
	}
	_, err := fmt.Fprintf(out, "%s: %s for N records\n%s", toONNX, strings.Join(ports, ", "), promptNote(m.Prompts(), m.Data())+encodingNote(m))
	return err
}

// exportRaw writes an ONNX graph that includes the preprocessing, so that it accepts the raw columns of a table.
func exportRaw(out io.Writer, m *model.Model, path string) error {
	if err := m.CheckRawONNX(); err != nil {
		return usererr.Usage(err)
	}
	if err := outfile.Replace(path, m.WriteRawONNX); err != nil {
		return err
	}
	_, err := fmt.Fprintf(out, "%s: takes %s by name, and returns predictions in the units of the data\n", path, display.Plural(len(m.Data().Fit.Columns), "raw column"))
	return err
}

// encodingNote warns that the exported graph expects numeric features as quantile ranks. It returns "" if the features
// are only shifted and scaled.
func encodingNote(m *model.Model) string {
	ranked := func(c shard.Column) bool { return len(c.Quantiles) > 0 && !c.Token }
	if m.Data() == nil || !slices.ContainsFunc(m.Data().Fit.Columns, ranked) {
		return ""
	}

	note := "note: the graph expects encoded features, not raw columns: a number must be its rank among the quantiles in the metadata lockstep.fit"
	if m.CheckRawONNX() == nil {
		note += "; --raw writes a graph that encodes them itself"
	}
	return note + "\n"
}

// promptNote warns that the exported graph does not prepend the model's prompt to texts, so the user must do that. It
// returns "" if the model has no prompt.
func promptNote(prompts map[string]string, data *shard.Manifest) string {
	if prompts["query"] != prompts["document"] {
		return fmt.Sprintf("note: the graph does not add the model's prompts; put %q before each query that you tokenize, and %q before each document\n", prompts["query"], prompts["document"])
	}
	if data != nil {
		for _, t := range data.Fit.Tokenizers {
			if t.Prompt != "" {
				return fmt.Sprintf("note: the graph does not add the model's prompt; put %q before each text that you tokenize\n", t.Prompt)
			}
		}
	}
	return ""
}

// batchShape formats the shape of a batch of records, with N for the batch size, as in Nx1x28x28.
func batchShape(record []int) string {
	if len(record) == 0 {
		return "N"
	}
	return "Nx" + display.Shape(record)
}
