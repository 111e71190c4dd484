//go:build linux

package main

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// start describes the initial state of a lockstep job. PyTorch loads it in peer_start.py, so that both programs do the
// same computation.
type start struct {
	dir    string  // dir holds the initial weights, the order of the records, and the first batch of images.
	loss   float64 // loss is lockstep's float32 loss in the first step.
	tokens tokens
}

// tokens is a fingerprint of the input tokens of all training steps, in order. It is zero unless the data is text.
type tokens struct {
	Count int
	CRC   uint32 // CRC-32 of the ids as little-endian int32
}

// newStart writes the initial state of a job into dir. It also runs the first step in this process, to get its loss.
func newStart(ctx context.Context, t task, dir string) (s start, err error) {
	s.dir = dir
	err = writeStart(ctx, t, dir, func(trainer *trainer) (err error) {
		if err := trainer.train(1, call); err != nil {
			return err
		}
		s.loss = trainer.loss

		switch {
		case t.data.name == photoSource().name:
			err = writeFile(filepath.Join(dir, "pixels.float32"), trainer.writePixels)
		case t.data.isText():
			s.tokens, err = trainer.readTokens(t.Steps)
		}
		return err
	})
	return s, err
}

// writeStart writes a job's initial weights and the order of its records into dir. It then passes the job's trainer to
// the callback.
func writeStart(ctx context.Context, t task, dir string, then func(*trainer) error) (err error) {
	defer debug.FreeOSMemory()
	trainer, err := newTrainer(ctx, t, 0, setFloat32)
	if err != nil {
		return err
	}
	return errors.Join(writeFile(filepath.Join(dir, "weights.safetensors"), trainer.writeWeights),
		writeFile(filepath.Join(dir, "order.int32"), func(w *bufio.Writer) error { return trainer.writeOrder(w, t.Steps) }),
		then(trainer), trainer.close())
}

func writeFile(path string, write func(*bufio.Writer) error) error {
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	w := bufio.NewWriter(file)
	return errors.Join(write(w), w.Flush(), file.Close())
}

// writeWeights writes the initial parameters as safetensors, in the order of the model. For a pretrained model, it
// writes only the newly initialized parameters.
func (t *trainer) writeWeights(w *bufio.Writer) error {
	var tensors []safetensors.Tensor
	for _, p := range t.learner.ParamTensors() {
		if isRandom(p, len(t.job.Spec.Pretrained) > 0) {
			tensors = append(tensors, safetensors.Tensor{Name: p.Name, Shape: p.Shape, F32: p.F32})
		}
	}
	return safetensors.Write(w, tensors, nil)
}

func isRandom(p nn.Tensor, pretrained bool) bool {
	if pretrained {
		return slices.ContainsFunc([]string{"classifier", "lora_"}, func(part string) bool { return strings.Contains(p.Name, part) })
	}
	return !strings.Contains(p.Name, "running_")
}

// writeOrder writes the order of the training records for the given number of steps. Each record is written as its
// index in the input files, a little-endian int32.
func (t *trainer) writeOrder(w *bufio.Writer, steps int) error {
	var records []int64
	for step := range steps {
		for _, lane := range t.loop.Lanes {
			records = t.job.Train.Dealer.MicroBatch(records, step/t.stepsPerEpoch, step%t.stepsPerEpoch, lane)
			for _, record := range records {
				index := t.job.Train.Manifest.FileIndex(record) // Large datasets are stored in a shuffled order.
				if _, err := w.Write(binary.LittleEndian.AppendUint32(w.AvailableBuffer(), uint32(index))); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// readTokens returns the count and checksum of the input tokens in the given number of steps.
func (t *trainer) readTokens(steps int) (tokens, error) {
	count, crc := 0, crc32.NewIEEE()
	for step := range steps {
		b, err := t.batches.Read(t.loop.Lanes, step/t.stepsPerEpoch, step%t.stepsPerEpoch)
		if err == nil {
			err = binary.Write(crc, binary.LittleEndian, b.Inputs[0].I32)
		}
		if err != nil {
			return tokens{}, err
		}
		count += len(b.Inputs[0].I32)
	}
	return tokens{count, crc.Sum32()}, nil
}

// checkTokens returns an error unless PyTorch trained on the same tokens as lockstep.
func (t task) checkTokens(peer tokens) error {
	if peer != t.start.tokens {
		return fmt.Errorf("%s has the tokens %+v in lockstep and %+v in PyTorch: they tokenize, cut or pad the texts differently", t.name, t.start.tokens, peer)
	}
	return nil
}

// writePixels writes the decoded images of the first step, so that PyTorch can use the same pixels. JPEG decoders
// differ slightly, and in deep networks with batch normalization that can change the first loss by several percent.
func (t *trainer) writePixels(w *bufio.Writer) error {
	b, err := t.batches.Read(t.loop.Lanes, 0, 0)
	if err != nil {
		return err
	}
	return binary.Write(w, binary.LittleEndian, b.Inputs[0].F32)
}

// These are the relative tolerances for comparing the losses of lockstep and PyTorch. The programs round differently,
// and their dropout layers use different random numbers.
const (
	firstLossTolerance = 0.001
	bfloat16Tolerance  = 0.01
	dropoutTolerance   = 0.05
	testLossTolerance  = 0.05
)

func agree(a, b, tolerance float64) bool { return math.Abs(a-b) <= tolerance*max(a, b) }

// checkFirstLoss compares the losses of the first step. It returns an error unless the given loss, which is PyTorch's,
// is close to lockstep's float32 loss.
func (t task) checkFirstLoss(peer float64, inBfloat16 bool) error {
	tolerance := firstLossTolerance
	if inBfloat16 {
		tolerance = bfloat16Tolerance
	}
	if t.dropout {
		tolerance = dropoutTolerance
	}
	if !agree(t.start.loss, peer, tolerance) {
		return fmt.Errorf("the first step of %s has the loss %.5f in lockstep and %.5f in PyTorch: their networks, weights or records differ", t.name, t.start.loss, peer)
	}
	return nil
}
