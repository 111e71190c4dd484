package prepare

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/internal/task/finetune"
	"github.com/lockstep-ml/lockstep/internal/task/tasks"
)

// generationConfig is the Hugging Face file with the settings that only affect text generation.
const generationConfig = "generation_config.json"

// folderCheck collects the warnings about the files of a job's pretrained models.
type folderCheck struct {
	*Job
	warnings []dataset.Warning
}

// checkFolders inspects the files of the job's pretrained models, and collects warnings about settings in them that
// lockstep does not apply. The generates flag says whether the models will generate text. Settings for text generation
// are only checked in that case.
func checkFolders(of *Job, generates bool) *folderCheck {
	j := &folderCheck{Job: of}
	for _, p := range j.Spec.Pretrained {
		folder, err := pretrained.Open(hub.LocateAdapted(j.Spec.Start.Scope, j.Root, p.Model, p.Base))
		if err != nil || p.Tie != "" { // Ignore the error: if the folder is needed, loading the weights reports it.
			continue
		}
		j.warnings = append(j.warnings, finetune.PromptWarnings(j.Spec, p)...)
		if len(folder.LeftOut) > 0 {
			j.warn(p.Path, "%s is multimodal; lockstep uses its text model, and leaves out the weights for %s", p.Model, strings.Join(folder.LeftOut, " and "))
		}
		unapplied := folder.Unapplied()
		for _, t := range j.Spec.Data.Tokenizers() {
			if fitted := j.Train.Manifest.Fit.TokenizerOf(t.Input); (t.Model == p.Model || t.Model == p.Base) && fitted != nil {
				maps.Copy(unapplied, fitted.Loaded.Unapplied())
			}
		}
		if !generates {
			delete(unapplied, generationConfig)
			if check := tasks.Of(j.Spec).Finetune(p.Network.Kind).Check; check != nil {
				j.warnings = append(j.warnings, check(j.Spec, j.Train.Manifest, p, folder)...)
			}
		}
		for _, file := range slices.Sorted(maps.Keys(unapplied)) {
			keys := unapplied[file]
			j.warn(p.Path, "%s: %s sets %s, which lockstep does not apply, so results may differ from those of the model's own library",
				p.Model, file, strings.Join(keys[:min(len(keys), 20)], ", "))
		}
	}
	return j
}

func (j *folderCheck) warn(field, format string, args ...any) {
	j.warnings = append(j.warnings, dataset.Warning{Field: field, Message: fmt.Sprintf(format, args...)})
}

// checkPublished adds warnings for a pretrained model that is used without training. It warns if the model has no class
// names, or has a head that lockstep does not implement.
func (j *folderCheck) checkPublished() {
	p := j.Spec.Pretrained[0]
	if p.Output == pretrained.Labels && p.Config.Labels() == nil {
		j.warn(p.Path, "%s does not name its classes, so they are numbered from LABEL_0; its model card says which dataset they are from", p.Model)
	}
	classes, _ := p.Config["architectures"].([]any)
	for _, class := range classes {
		_, task, _ := strings.Cut(fmt.Sprint(class), "For")
		if !slices.Contains([]string{"", "MaskedLM", "PreTraining", "MaskedImageModeling", "CausalLM", "ConditionalGeneration",
			"SequenceClassification", "TokenClassification", "ImageClassification"}, task) {
			j.warn(p.Path, "%s is a %s, and lockstep does not implement the head of that class. "+
				"You get the backbone's output instead of the head's predictions", p.Model, class)
		}
	}
}
