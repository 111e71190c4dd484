// Package images implements the task of image classification, for images in folders or IDX files. Its default model is
// a small convolutional network, which the default model for tables also uses for image columns.
package images

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/data/inventory"
	"github.com/lockstep-ml/lockstep/internal/task"
	"github.com/lockstep-ml/lockstep/internal/task/answer"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// object and list are short names for the Go types that represent YAML mappings and lists in a job file.
type (
	object = map[string]any
	list   = []any
)

// Task returns the hooks for jobs whose data format is "images".
func Task() task.Task {
	t := IDXTask()
	t.Is, t.Complete, t.Place = func(s *job.Spec) bool { return s.Data.Format == "images" }, complete, answer.File
	return t
}

// IDXTask returns the hooks for jobs whose data format is "idx", the file format of MNIST.
func IDXTask() task.Task {
	return task.Task{Is: func(s *job.Spec) bool { return s.Data.Format == "idx" }, Reads: task.Image,
		Columns: func(task.Model) []shard.Column { return []shard.Column{{Name: "image", Type: "image"}} }}
}

// Side is the height and width, in pixels, to which images are resized for a network that is trained from scratch.
const Side = 32

// complete chooses the model and the training settings for a job with "model: auto" and a folder of images. If the job
// specifies an image encoder, that pretrained model becomes the model, and its own defaults are applied later.
func complete(ctx context.Context, a *draft.AutoJob) error {
	if err := checkClasses(ctx, a); err != nil {
		return err
	}
	images, err := countImages(ctx, a)
	if err != nil {
		return err
	}
	images = a.SetSplits(images, true)
	if encoder := a.Auto.ImageEncoder; encoder != "" {
		a.Replace("model", list{object{"pretrained": object{"model": encoder}}})
		return nil
	}
	a.Set("data.size", Side)
	a.Set("augment", list{object{"crop": 2}})
	a.Replace("model", append(ConvNet("", "features"), object{"dropout": 0.1}, "dense"))
	a.Set("loss", "cross_entropy")
	a.Set("metrics", list{"accuracy"})
	t := draft.AutoTraining{Optimizer: object{"lr": 0.003, "weight_decay": 0.05}, Steps: 3000, MinEpochs: 5, MaxEpochs: 60,
		Sizing: draft.Sizing{Batch: 64, MaxBatch: 512, EnoughSteps: 3000, Lane: 16}}
	t.Muon = cmp.Or(a.Net.Optimizer.Kind, "muon") == "muon" && draft.SuitsMuon(a.Spec)
	// Muon needs only about 60% of AdamW's steps.
	if t.Muon {
		t.Optimizer = object{"lr": 0.012, "momentum": 0.8, "beta1": 0.8, "beta2": 0.95, "weight_decay": 0.05}
		t.Steps, t.MinEpochs, t.MaxEpochs, t.EnoughSteps = 1800, 3, 36, 1800
	}
	a.SetTraining(t, images)
	return nil
}

// checkClasses refuses a training folder whose subfolders are splits instead of classes, as a command without a job
// file does. A job that sets data.train.under has confirmed where its classes are.
func checkClasses(ctx context.Context, a *draft.AutoJob) error {
	if a.Data.Train.Under != "" {
		return nil
	}

	folders := dataset.ImageFolders(ctx, a.Data, a.Root)
	if !inventory.MostlySplits(folders) {
		return nil
	}
	return nn.Error{Path: "data.train", Msg: fmt.Sprintf("the folder has the subfolders %s, which look like splits instead of classes; "+
		"name the folder of each split in data.train and data.test. If these folders are the classes, use %s", strings.Join(folders, ", "), remedy.Set("data.train.under", "."))}
}

// countImages estimates the number of images in the training files.
func countImages(ctx context.Context, a *draft.AutoJob) (int, error) {
	inParts, err := dataset.HasImageParts(ctx, a.Data, a.Root)
	if err != nil {
		return 0, err
	}
	if inParts || a.Has("data.masks") {
		if n, err := dataset.CountImages(ctx, a.Data, a.Root); n > 0 || err != nil {
			return int(n), err
		}
	}

	files, err := a.Data.FilesOf(ctx, a.Root, "data.train", a.Data.Train.Path)
	if len(files) <= 1 { // A single file is an archive. Assume a size instead of reading it just to count its images.
		return draft.MaxHeldOut, err
	}
	return len(files), nil
}

// ConvNet returns the layers of a small convolutional network that encodes an image as a vector. The first argument is
// the name of the input that the network reads. If it is empty, the network reads the previous layer. The second
// argument is the name to give to the last layer.
func ConvNet(from, name string) (layers []any) {
	for i, filters := range []int{32, 64, 128} {
		conv := object{"filters": filters, "same": true, "bias": false, "name": fmt.Sprintf("%s_conv%d", name, i+1)}
		if i > 0 {
			layers = append(layers, "max_pool")
		} else if from != "" {
			conv["from"] = from
		}
		layers = append(layers, object{"conv2d": conv}, "batch_norm", "relu")
	}
	return append(layers, object{"global_avg_pool": object{"name": name}})
}
