package pretrained

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"strings"
)

const processorConfig = "preprocessor_config.json"

// Preprocessing returns settings for the data format "images" that preprocess an image in the same way as the model's
// own library does for inference. They are read from timm's pretrained_cfg or from preprocessor_config.json.
func (f *Folder) Preprocessing() (map[string]any, error) {
	var errs []error
	model := f.values("config.json", f.Config, &errs)
	if _, timm := f.Config["pretrained_cfg"]; timm {
		data := timmPreprocessing(model.section("pretrained_cfg"))
		return data, errors.Join(errs...)
	}
	v := f.readSettings(processorConfig, &errs)
	if v.config == nil && errs == nil {
		return nil, fmt.Errorf("%s is missing; save the model's image processor into its folder", v.file)
	}
	model.only("num_channels", 1, 3)
	data := imageProcessor(v, map[string]string{"vit": "ViT", "resnet": "ConvNext", "dinov2": "Bit"}[model.text("model_type", "")])
	data["grey"] = model.sizeOr("num_channels", 3) == 1
	return data, errors.Join(errs...)
}

func timmPreprocessing(v values) fields {
	v.harmless("tag custom_load fixed_input_size num_classes label_names label_descriptions pool_size first_conv classifier license origin_url paper_ids paper_name notes")
	v.harmless("test_input_size test_crop_pct min_input_size") // timm ignores these keys unless it is asked to use them.
	v.only("interpolation", "bilinear", "bicubic")
	v.only("crop_mode", "center", "squash")
	size := v.sizes("input_size", maxSize, []int{3, 224, 224})
	if len(size) != 3 || size[0] != 1 && size[0] != 3 || size[1] != size[2] {
		v.fail("input_size: %v is not implemented; lockstep supports square images of 1 or 3 channels", size)
		return nil
	}
	return fields{"size": size[1], "grey": size[0] == 1, "stretch": v.text("crop_mode", "") == "squash",
		"interpolation": v.text("interpolation", "bicubic"), "crop_pct": v.number("crop_pct", 0.875),
		"mean": v.valueOr("mean", []any{0.485, 0.456, 0.406}), "std": v.valueOr("std", []any{0.229, 0.224, 0.225})}
}

// imageProcessor converts the settings of a transformers image processor to settings for the data format "images".
// usual is the processor type to assume if the settings do not specify one.
func imageProcessor(v values, usual string) fields {
	const bilinear, bicubic = 2, 3 // Pillow's codes for these resampling filters
	v.only("resample", bilinear, bicubic)
	// image_mean, image_std and crop_pct are read below in the cases where they matter.
	v.harmless("processor_class do_convert_rgb data_format image_mean image_std crop_pct")
	v.only("do_resize", true)
	v.only("do_pad", false)
	v.only("rescale_factor", 1.0/255)
	data, filter := fields{"stretch": true, "crop_pct": 1.0, "interpolation": "bilinear"}, bilinear
	kind := v.text("image_processor_type", v.text("feature_extractor_type", usual))
	var mean, std any = 0.5, 0.5
	crops := strings.HasPrefix(kind, "Bit")
	v.only("do_center_crop", crops)
	switch {
	case crops:
		filter, mean, std = bicubic, []any{0.48145466, 0.4578275, 0.40821073}, []any{0.26862954, 0.26130258, 0.27577711}
		maps.Copy(data, centerCrop(v))
	case kind == "ViT" || strings.HasPrefix(kind, "ViTImageProcessor") || kind == "ViTFeatureExtractor":
		data["size"] = []any{imageSide(v, "height", 224), imageSide(v, "width", 224)}
	case strings.HasPrefix(kind, "ConvNext"):
		side := imageSide(v, "shortest_edge", 384)
		data["size"], filter = side, bicubic
		if side < 384 { // ConvNeXt's processor only crops for sizes below 384.
			data["stretch"], data["crop_pct"], data["crop_rounding"] = false, v.number("crop_pct", 0.875), "down"
		}
	default:
		v.fail("the image processor %s is not implemented; lockstep supports those of ViT, ConvNeXt and BiT", kind)
	}
	if v.number("resample", float64(filter)) == bicubic {
		data["interpolation"] = "bicubic"
	}
	if !v.flag("do_rescale", true) {
		data["scale"] = "none"
	}
	if v.flag("do_normalize", true) {
		data["mean"], data["std"] = v.valueOr("image_mean", mean), v.valueOr("image_std", std)
	}
	return data
}

// centerCrop reads the settings of a processor that resizes the shorter side, and then crops a square.
func centerCrop(v values) fields {
	short, crop := imageSide(v, "shortest_edge", 224), 224
	if _, ok := v.config["crop_size"].(map[string]any); ok {
		crop = v.section("crop_size").size("height")
		v.section("crop_size").only("width", crop)
	} else {
		crop = v.sizeOr("crop_size", crop)
	}
	if crop > short {
		v.fail("crop_size %d is larger than size %d, which would need padding, and lockstep does not support that", crop, short)
	}
	fraction := float64(crop) / float64(short)
	// The resized side is later computed as crop/fraction, rounded down. Make sure that floating-point error does not
	// make it one pixel too short.
	if int(float64(crop)/fraction) < short {
		fraction = math.Nextafter(fraction, 0)
	}
	return fields{"size": crop, "stretch": false, "crop_pct": fraction, "crop_rounding": "down"}
}

// imageSide reads one side length, such as "height", from an image processor's "size" setting. That setting is an
// object, or in older files a single number for all sides.
func imageSide(v values, key string, def int) int {
	if _, ok := v.config["size"].(map[string]any); ok {
		return v.section("size").size(key)
	}
	return v.sizeOr("size", def)
}
