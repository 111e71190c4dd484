// Package model uses trained networks: it opens a model file, applies it to new records
// and says what comes out in the words and units of the data. It needs neither a cluster
// nor the training data.
//
//	m, err := model.Open("digits.safetensors", model.Options{})
//	…
//	defer m.Close()
//	predictions, err := m.Predict(pixels)
//	fmt.Println(predictions[0].Class, predictions[0].Probability)
//
// # Terms
//
//	model file  a safetensors file: weights, and in its metadata the network and how the
//	            training data were encoded
//	record      what the network reads at once: a row, an image, a window of a series
//	coding      how values of the data become numbers: scaled by the means and deviations
//	            of the training data, words by their place in its vocabulary
//
// # What a model can do
//
//	classifier, regression   Predict, PredictFile, EvaluateFiles
//	GAN                      Sample
//	variational autoencoder  Sample, Reconstruct
//	autoencoder              Reconstruct
//	language model           Continue, Complete, Chat, Generate
//
// # Cost
//
// Open needs the memory of the weights about four times, as it makes a network that could
// also be trained, and that of the activations of one record. Predictions for many records
// are computed 256 at a time, or as many as a batch of the training had. The results are
// the same bits on every machine, whatever is computed at once.
package model
