package prepare

import (
	"context"
	"fmt"
)

// autoImageSide is the height and width of the images that a network is trained on from scratch.
const autoImageSide = 32

// completeImages fills in a job for a folder of images. With an encoder it is a job of that
// pretrained model, which has defaults of its own.
func (a *auto) completeImages(ctx context.Context) error {
	files, err := a.Data.FilesOf(ctx, a.root, "data.train", a.Data.Train.Path)
	if err != nil {
		return err
	}
	images := len(files)
	if images <= 1 { // an archive, which is not read just to count
		images = maxHeldOut
	}
	images = a.setSplits(images, true)
	if encoder := a.Auto.ImageEncoder; encoder != "" {
		a.replace("model", list{object{"pretrained": object{"model": encoder}}})
		return nil
	}
	a.set("data.size", autoImageSide)
	a.set("augment", list{object{"crop": 2}})
	a.replace("model", append(convNet("", "features"), object{"dropout": 0.1}, "dense"))
	a.set("loss", "cross_entropy")
	a.set("metrics", list{"accuracy"})
	size := sizing{batch: 64, maxBatch: 512, enoughSteps: 3000, lane: 16}
	a.setTraining(autoTraining{optimizer: object{"lr": 0.003, "weight_decay": 0.05}, sizing: size, steps: 3000, minEpochs: 5, maxEpochs: 60}, images)
	return nil
}

// convNet returns a small convolutional network that makes a vector of an image. from may be empty.
func convNet(from, name string) (layers list) {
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
