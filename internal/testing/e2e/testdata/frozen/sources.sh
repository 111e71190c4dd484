# shellcheck shell=bash
# The frozen jobs as a user would write them. record.sh reads this file. Add jobs at the end; editing one has no effect.

# short NAME LINES… freezes a job of a few steps.
short() { freeze "$@" 'epochs: 2' 'global_batch: 12' 'lanes: 3'; }

held='test: {fraction: 0.25}'
flats='format: csv, columns: {city: category, listed: date, extras: list, sold: category}'
numbers='format: table, train: numbers.npy'
idx='format: idx, train: {images: images.idx.gz, labels: labels.idx}'
words='format: csv, train: texts.csv, target: kind, columns: {text: text, kind: category, reply: ignore, score: ignore}'
arrays='format: arrays, train: arrays.npz'
sales='format: series, train: sales.csv, target: units, time: day, by: shop'
ranked='format: csv, train: ranked.jsonl, columns: {query: text, pos: text, neg: text}'
mlp='model: [{dense: 24}, relu, {dense: 17}, tanh, dense]'

# The default model of each task.
freeze auto-numbers 'data: {train: spelled.csv, target: rent}' 'model: auto' 'epochs: 2'
freeze auto-classes 'data: {train: flats.parquet, target: sold, refit: true}' 'model: auto' 'epochs: 2'
freeze auto-labels 'data: {train: flats.xlsx, target: extras}' 'model: auto' 'epochs: 2'
freeze auto-nested 'data: {format: table, train: nested.jsonl, target: order.value}' 'model: auto' 'epochs: 2'
freeze auto-quantiles 'data: {train: flats.csv, target: rent}' 'model: auto' 'loss: {quantile: [0.1, 0.5, 0.9]}' 'calibrate: true' 'epochs: 2'
short auto-encoders 'data: {train: photos.csv, target: price, columns: {text: text}}' 'model: {auto: {text_encoder: bert, image_encoder: vit}}'
short auto-images 'data: {train: photos, size: 16}' 'model: auto'
freeze auto-forecast "data: {$sales, horizon: [1, 3], known: sale, refit: true}" 'model: auto' 'epochs: 2'
freeze auto-recommend 'data: {train: ratings.csv, user: user, item: item, rating: stars, time: day}' 'model: auto' 'epochs: 2'
freeze auto-anomalies 'data: {format: table, train: flats.csv}' 'model: auto' 'recipe: denoising_autoencoder' 'epochs: 2'

# Optimizers, schedules and losses, with the encodings and splits of tables.
short sgd "data: {$flats, train: flats.csv, target: rent, missing: mean, $held}" "$mlp" 'loss: mse' 'schedule: {step: {gamma: 0.5}}' \
	'optimizer: {sgd: {lr: 0.1, momentum: 0.9, nesterov: true, weight_decay: 0.01, l1: 0.001, clip_norm: 1, clip_value: 0.2, max_norm: 0.6, ema: 0.8}}'
short lamb "data: {$flats, train: flats.csv, target: city, missing: drop, normalise: minmax, test: {folds: 4, fold: 2, stratify: true}}" "$mlp" \
	'loss: hinge' 'optimizer: lamb' 'schedule: exponential' 'metrics: [{top_k: 2}, precision, recall, f1]'
short lion "data: {$flats, train: flats.csv, target: sold, missing: zero, normalise: robust, test: {fraction: 0.3, group: city}}" "$mlp" \
	'loss: {binary_cross_entropy: {positive_weight: 2}}' 'optimizer: lion' 'schedule: one_cycle' 'shuffle: lane'
short rmsprop "data: {$flats, train: flats.csv, target: rent, missing: median, weight: area, test: {fraction: 0.2, time: listed}}" "$mlp" \
	'loss: mae' 'optimizer: {rmsprop: {centred: true, momentum: 0.5}}' 'schedule: {linear: {warmup: 3}}'
short adadelta "data: {$numbers, target: [c5, c6]}" "$mlp" 'loss: kl_divergence' 'optimizer: adadelta' 'schedule: {table: [1, 0.5, 0.2]}' \
	'groups: [{match: .*bias, lr_factor: 2, rho: 0.5, schedule: cosine}]'
freeze adagrad "data: {$numbers, target: c1, $held, validation: {fraction: 0.2}, splitter: 1}" "$mlp" 'loss: {huber: 0.5}' \
	'optimizer: {adagrad: {lr_decay: 0.01}}' 'schedule: {plateau: {patience: 1, min_delta: 1}}' 'early_stop: {patience: 3, min_delta: 1, restore_best: false}' 'epochs: 9' 'global_batch: 64'
short outputs "data: {$flats, train: flats.csv, target: [rent, city], missing: mean, rules: 4}" 'optimizer: adamw' 'schedule: {constant: {warmup: 4}}' \
	'model: [{dense: {units: 9, name: body}}, {dense: {name: rent, from: body}}, {dense: {name: city, from: body}}]' \
	'outputs: [{from: rent, target: rent, loss: mse, weight: 0.3}, {from: city, target: city, loss: {cross_entropy: {class_weights: [1, 2, 3]}}}]'
short ctc "data: {$arrays, inputs: x, target: labels, classes: 4}" 'model: [{rnn: 6}, {dense: 4}]' 'loss: ctc' 'optimizer: adam' 'recipe: supervised'
short batch-loss "data: {$arrays, inputs: x, target: y}" 'model: [flatten, {dense: 2}]' 'optimizer: adam' \
	'loss: {composed: {name: norm, like: raw, layers: [{subtract: {from: [output, target]}}, {pow: 2}], batch: [{records: 0, layers: [reduce, sqrt]}]}}'

# Layers.
activations=
for kind in leaky_relu elu gelu gelu_tanh silu hard_swish clip identity softplus hard_sigmoid sigmoid softmax log_softmax; do
	activations+="{residual: [{dense: 19}, $kind]}, "
done
short activations "data: {$numbers, target: c1}" "model: [{dense: 19}, $activations dense]" 'loss: mse' 'optimizer: adam'
initializers=
for kind in he_normal he_uniform glorot_normal glorot_uniform lecun_normal lecun_uniform orthogonal normal zeros; do
	initializers+="{dense: {units: 5, init: $kind}}, "
done
short initializers "data: {$numbers, target: c1}" "model: [$initializers dense]" 'loss: mse' 'optimizer: adam' 'seed: 18446744073709551615'
short operations "data: {$idx}" 'optimizer: adam' \
	'model: [flatten, {dense: 8}, {reshape: {shape: [2, 4], name: x}}, {parameter: {name: w}}, {subtract: {from: [x, w]}}, abs, {add: 1}, sqrt, log, {divide: 0.3},
  {maximum: 0.1}, {minimum: {value: 0.6, name: m}}, {greater: {value: 0, from: x}}, {equal: 1}, {stop_gradient: {name: c}}, {where: {from: [c, m, x], name: y}},
  {matmul: {from: [x, y], transposed: true}}, sin, cos, erf, {permute: [1, 0]}, {reduce: logsumexp}, {expand: {shape: [2, 4], name: e}},
  {floor: {from: x, name: f}}, {multiply: {from: [e, f], name: p}}, {dot: {from: [p, y], name: d}}, {concat: {from: [p, d], axis: 1}}, flatten, dense]' \
	'loss: {composed: {name: brier, like: cross_entropy, layers: [log_softmax, {exp: {name: p}}, {gather: {from: [p, target], name: q}},
  {values: {of: 1, name: one}}, {subtract: {from: [one, q]}}, {pow: 2}]}}'
short convolutions "data: {$idx, normalise: true, $held}" 'loss: cross_entropy' 'optimizer: muon' \
	'model: [{conv2d: {filters: 32, same: true}}, batch_norm, relu, {conv2d: {filters: 32, padding: 1}}, {conv2d: {filters: 32, groups: 32, kernel: 5, same: true}},
  {conv2d: {filters: 16, kernel: 1}}, max_pool, {conv2d: {filters: 8, groups: 2, dilation: 2, padding: 2}}, channel_shuffle, {group_norm: 2}, {spatial_dropout: 0.2},
  upsample, {pad: {before: 1, axis: 1}}, {slice: {axis: 1, end: 8}}, {avg_pool: {size: 3, stride: 2, padding: 1}}, scale, global_avg_pool, dense]'
short patches "data: {$idx}" 'loss: cross_entropy' 'optimizer: adam' \
	'model: [{conv2d: {filters: 8, kernel: 3, stride: 3, name: m}}, {reshape: [8, -1]}, transpose, {class_token: {name: t}}, {patch_positions: {grid: 3, from: m, name: p}},
  {add: {from: [t, p], name: x}}, {relative_bias: {heads: 2, name: b}}, {dot_product_attention: {heads: 2, dropout: 0.1, from: [x, x, x, b]}}, {sequence_pool: first}, dense]'
short recurrent "data: {$words, length: 8, $held}" 'loss: cross_entropy' 'optimizer: adam' \
	'model: [{embedding: 8}, {positions: sinusoidal}, {gru: {units: 8, bidirectional: true, state_init: orthogonal}}, {lstm: {units: 8, truncate: 3, output: last}}, dense]'
short linear-attention "data: {$words, inputs: {x: text}, tokens: char}" 'loss: cross_entropy' 'optimizer: adam' \
	'model: [{embedding: {dim: 12, name: w}}, {token_types: {dim: 12, from: x, name: t}}, {add: {from: [w, t]}}, rms_norm, {causal_conv: {name: c}}, {dense: {units: 2, name: g}},
  {gated_delta_rule: {heads: 2, from: [c, g, g]}}, {sequence_pool: max}, l2_norm, dense]'
short series "data: {$sales, window: 4, period: week, calendar: month, test: {last: 2}}" 'loss: mse' 'optimizer: adam' \
	'model: [gaussian_noise, transpose, {conv1d: {filters: 6, causal: true}}, global_max_pool, dense]'
short sparse "data: {$arrays, inputs: [ids, length], target: y, tokens: {ids: 9000}, lengths: {length: 6}}" 'loss: mse' 'optimizer: {adam: {lazy: true}}' \
	'model: [{embedding: {dim: 32, from: ids, name: e}}, {pack: {from: [length, e]}}, {attention: {heads: 2, name: a}}, {unpack: {from: [length, a]}}, flatten, dense]' \
	'shuffle: none' 'draws: 2' 'drop_last: true'
short ids 'data: {format: csv, train: ratings.csv, target: stars, columns: {user: id, item: id, day: ignore}}' 'loss: mse' 'optimizer: sgd' \
	'model: [{embedding: 4}, {flatten: {name: e}}, {to_numbers: {from: input}}, {divide: {value: 30, name: n}}, {concat: {from: [e, n]}}, dense]'
for module in encoder unet; do # as lockstep.torch saved them
	freeze "torch-$module" "$(sed -E "/^name:/d; s#: \"(train|start.safetensors)\"#: \"modules/$module/\1\"#" "modules/$module/job.yaml")"
done

# Recipes.
short autoencoder "data: {$idx}" 'recipe: autoencoder' 'loss: mse' 'optimizer: adam' \
	'model: [{conv2d: {filters: 4, stride: 2, padding: 1}}, relu, {conv_transpose2d: 1}]'
short vae "data: {$idx, $held}" 'recipe: variational_autoencoder' 'loss: binary_cross_entropy' 'optimizer: adam' \
	'model: [flatten, {dense: 8}, gaussian_sample, {dense: 144}]'
short gan "data: {$idx}" 'recipe: {gan: {latent: 4, smoothing: 0.1, discriminator: [flatten, {dense: 6}, leaky_relu, {dense: 1}]}}' \
	'model: [{dense: 144}, {reshape: [1, 12, 12]}, {batch_norm: {over: lane}}, sigmoid]' 'loss: binary_cross_entropy' 'optimizer: adam'

# Image decoders, resizing and augmentation. Every pixel has weights of its own.
pixels=('model: [flatten, dense]' 'loss: cross_entropy' 'optimizer: sgd')
short decoders 'data: {format: images, train: formats, size: 24, stretch: true}' "${pixels[@]}"
short resizing 'data: {format: images, train: photos, size: [9, 12], grey: true, interpolation: bicubic, crop_pct: 0.8}' "${pixels[@]}"
short augmentation "data: {format: images, train: photos, size: 16, normalise: true, $held}" \
	'model: [flatten, dense]' 'loss: {cross_entropy: {label_smoothing: 0.1}}' 'optimizer: sgd' \
	'augment: [{crop: {padding: 2, fill: reflect}}, resize_crop, flip, {rotation: 20}, erase, {noise: 0.1}, mixup]'

# Precisions, quantized gradients and local steps. Mixed precision needs 128 features and 128 rows.
gpt() {
	freeze "$1" "data: {format: text, train: text.txt, length: $3, $held}" 'loss: cross_entropy' 'metrics: [perplexity]' "${@:4}" \
		"model: [{embedding: $2}, positions, {repeat: {layers: [{residual: [layer_norm, {attention: {heads: 2, causal: true}}]}, {residual: [{dense: $2}, gelu, {dropout: 0.1}]}]}}, dense]"
}
lanes=('epochs: 2' 'global_batch: 8' 'lanes: 4')
gpt mixed 128 32 "${lanes[@]}" 'optimizer: adamw' 'precision: mixed' 'steps: 4'
gpt long-attention 16 150 'optimizer: adamw' 'steps: 3' 'global_batch: 2' 'lanes: 2'
gpt gradients-int16 16 8 "${lanes[@]}" 'optimizer: adam' 'gradients: int16'
gpt gradients-int8 16 8 "${lanes[@]}" 'optimizer: adam' 'gradients: int8' 'workers: {records: 2}'
gpt gradients-int4 16 8 "${lanes[@]}" 'optimizer: muon' 'gradients: int4'
gpt local-steps 16 8 "${lanes[@]}" 'optimizer: adam' 'local_steps: {steps: 3, outer_lr: 0.7, outer_momentum: 0.6}'
gpt local-steps-int8 16 8 "${lanes[@]}" 'optimizer: adamw' 'local_steps: 4' 'gradients: int8'
gpt local-steps-restart 16 8 "${lanes[@]}" 'optimizer: muon' 'local_steps: {steps: 4, optimizer_state: restart}' 'gradients: int4'
gpt planned 16 8 'optimizer: adamw' 'epochs: 2' 'global_batch: 16' 'lanes: 2' 'scale: {machines: 4, network: 100Mbit}'
short mixed-convolutions "data: {$idx}" 'loss: cross_entropy' 'optimizer: adam' 'precision: mixed' \
	'model: [{conv2d: {filters: 128, stride: 2}}, {conv2d: {filters: 128, kernel: 1, lr_factor: 0}}, relu, {conv2d: {filters: 128, kernel: 1}}, global_avg_pool, dense]'
freeze many-steps "data: {$numbers, target: c1}" "$mlp" 'loss: mse' 'optimizer: adam' 'steps: 300' 'global_batch: 4' 'lanes: 2'
freeze wide "data: {$numbers, target: c1}" 'model: [{dense: 1100}, layer_norm, {dense: 70}, relu, dense]' 'loss: mse' 'optimizer: adam' 'steps: 3' 'global_batch: 300' 'lanes: 2'

# Pretrained encoders.
short bert "data: {$words, $held}" 'model: {pretrained: bert}'
short distilbert-lora "data: {$words, $held}" 'model: {pretrained: distilbert, mode: lora, rank: 2}'
short roberta-tagging "data: {train: entities.conll, $held}" 'model: {pretrained: roberta}'
short xlm-roberta-reranker "data: {$ranked, $held}" 'model: {pretrained: xlm-roberta, output: head}'
short mpnet-retrieval "data: {$ranked, $held}" 'model: {pretrained: mpnet, output: embedding}'
short modernbert-frozen "data: {$words, $held}" 'model: {pretrained: modernbert, mode: frozen}'
short embeddinggemma 'data: {format: csv, train: texts.csv, columns: {text: text, reply: text, kind: ignore, score: ignore}}' 'model: {pretrained: embeddinggemma}'
short vit-lora "data: {format: images, train: photos, $held}" 'model: {pretrained: vit, mode: lora, rank: 2}'
short dinov2 "data: {format: images, train: photos, $held}" 'model: {pretrained: dinov2, mode: full}'
short resnet "data: {format: images, train: photos, size: 32, $held}" 'model: {pretrained: resnet, mode: full}'
short timm-resnext "data: {format: images, train: photos, size: 32, $held}" 'model: {pretrained: timm-resnext}'

# Pretrained language models.
chats="data: {train: chats.jsonl, $held}"
documents='data: {format: language, train: documents.jsonl}'
short gpt2 "data: {format: language, train: text.txt, length: 16, $held}" 'model: {pretrained: gpt2, mode: full}'
short llama-answers "$chats" 'model: {pretrained: llama, lora_dropout: 0.1}' 'score_answers: 2'
short llama3 "$documents" 'model: {pretrained: llama3}'
short mistral "$documents" 'model: {pretrained: mistral}'
short lora-int8 "$chats" 'model: {pretrained: wide-llama}' 'precision: int8'
short lora-mixed "$chats" 'model: {pretrained: wide-llama}' 'precision: mixed'
short qwen2 "$chats" 'model: {pretrained: qwen2-yarn, target_modules: [q_proj, v_proj]}'
short qwen3-tools 'data: {train: tools.jsonl}' 'model: {pretrained: qwen3, rank: 2}'
short qwen35 "$chats" 'model: {pretrained: qwen3.5, mode: full}'
short smollm3 'data: {format: language, train: texts.csv, prompt: text, answer: reply, template: chatml}' 'model: {pretrained: smollm3}'
short gemma3 "$chats" 'model: {pretrained: gemma3, mode: full}'
short gemma4 "$chats" 'model: {pretrained: gemma4-e}'
short gemma4-unified "$chats" 'model: {pretrained: gemma4-unified}'
short phi4 "$documents" 'model: {pretrained: phi4-mini}'

# Continuing an adapter of PEFT, and a model of release 0.6 with new words and classes.
short adapter "$chats" 'model: {pretrained: adapters/rslora, base: llama}'
freeze continued 'data: {train: texts.csv, columns: {reply: ignore, score: ignore}}' 'model: words.safetensors'

# From release 0.8 on.
short colour 'data: {format: images, train: photos, size: 16}' "${pixels[@]}" 'augment: [{colour: {brightness: 0.2, contrast: 0.2, saturation: 0.2}}]'
short outliers-lora "$chats" 'model: {pretrained: wider-llama}' 'precision: mixed'
short outliers-full "$chats" 'model: {pretrained: wider-llama, mode: full}' 'precision: mixed'
short start-optimizer "data: {$numbers, target: c1}" 'model: [{dense: {name: head}}]' 'loss: mse' 'optimizer: adam' \
	'start: {weights: optimizer.safetensors, optimizer: true}'
short unread-positions "data: {$idx}" 'loss: cross_entropy' 'optimizer: adam' 'precision: mixed' 'edition: 10' \
	'model: [{conv2d: {filters: 128, kernel: 2, stride: 2}}, {reshape: [128, -1]}, transpose, {class_token: {name: x}}, {dense: {units: 128, name: q}},
  {dense: {units: 128, from: x, name: k}}, {dot_product_attention: {heads: 2, from: [q, k, x]}}, {dense: 128}, gelu, {sequence_pool: first}, dense]'

# What release 0.8 resolves differently: defaults 3, rules 6 and edition 10.
freeze auto-stratified 'data: {train: tickets.csv, target: queue}' 'model: auto' 'epochs: 2'
for layout in folder optional.jsonl maps.jsonl by-id.json by-column.json split.json; do
	freeze "json-${layout%.*}" "data: {format: table, train: json/$layout, target: cost}" 'model: auto' 'epochs: 2'
done
short json-rules 'data: {format: table, train: json/folder, target: cost, missing: mean, rules: 6}' "$mlp" 'loss: mse' 'optimizer: adam'
freeze named-batch "data: {$words, $held}" 'model: {pretrained: bert}' 'global_batch: 4' 'epochs: 1'
short named-groups "data: {$words, $held}" 'model: {pretrained: bert}' 'optimizer: {adamw: {lr: 5e-5}}' 'groups: [{match: .*bias, lr_factor: 2}]'
short outliers-int8 "$chats" 'model: {pretrained: wider-llama}' 'precision: int8'
short outliers-declined "$chats" 'model: {pretrained: wider-llama}' 'precision: mixed' 'edition: 9'
short start-optimizer-stated "data: {$numbers, target: c1}" 'model: [{dense: {name: head}}]' 'loss: mse' 'optimizer: adamw' 'schedule: cosine' \
	'start: {weights: optimizer.safetensors, optimizer: true}' 'edition: 10'

# Jobs in which the order of keys could matter.
short text-pair 'data: {format: csv, train: texts.csv, target: kind, columns: {text: text, reply: text, kind: category, score: ignore}}' 'model: {pretrained: bert}'
short unsorted-inputs "data: {$flats, train: flats.csv, target: rent, missing: mean, inputs: {z: [city, area], a: sold}}" 'optimizer: adam' 'loss: mse' \
	'model: [{concat: {from: [z, a]}}, dense]'

# The normal form of version 0.9.
freeze normal-table 'data: {train: tickets.csv, target: queue}' 'epochs: 2.0' 'seed: 0'
freeze normal-continued 'data: {train: texts.csv, columns: {reply: ignore, score: ignore}}' 'model: words.safetensors'
short normal-layers 'version: 0.9' "data: {$idx}" 'loss: {cross_entropy: {label_smoothing: 0}}' 'optimizer: adam' 'schedule: constant' \
	'model: [flatten, {repeat: {stages: [{units: 8}], layers: [{dense: {units: $units, bias: true}}, {dropout: 0.5}]}}, dense]'
short normal-lora "$chats" 'model: {pretrained: wider-llama}' 'precision: mixed'
short normal-classifier "data: {$words, $held}" 'model: {pretrained: bert}' 'calibrate: false' 'optimizer: {adamw: {lr: 5e-5, clip_norm: 0}}'
short normal-photos 'data: {format: images, train: photos, size: 32}' 'model: {pretrained: resnet}'
freeze oldest-version 'version: 0.6' 'data: {train: tickets.csv, target: queue}' 'epochs: 2'

# Edition 11.
short preshuffled-table 'data: {train: tickets.csv, target: queue, refit: true}' 'preshuffle: true'
short preshuffled-texts "data: {$words, $held}" 'model: {pretrained: bert}' 'preshuffle: true'
short bit-depth-measured 'version: 0.9' 'data: {format: images, train: cells, size: 4}' 'model: [flatten, dense]' 'loss: cross_entropy' 'optimizer: adam'
short bit-depth-clipped 'model: [{flatten: {from: x}}, dense]' 'loss: cross_entropy' 'optimizer: adam' \
	'data: {format: table, train: cells.csv, target: kind, columns: {file: image, kind: category}, inputs: {x: [file]}, image: {size: 4, bit_depth: 11}}'
short marked-chats "data: {train: marks.jsonl, $held}" 'model: {pretrained: llama}'

# What release 0.9 resolves differently.
freeze regularized-texts 'data: {train: texts.csv, target: kind, columns: {reply: ignore, score: ignore}}' 'epochs: 2'
freeze held-rate 'data: {train: photos, size: 16}' 'epochs: 3'
freeze measured-chats "$chats" 'model: {pretrained: llama}' 'epochs: 1'
short unread-positions-default 'version: 0.9' "data: {$words, $held}" 'loss: cross_entropy' 'optimizer: adam' 'precision: mixed' \
	'model: [{embedding: 128}, {attention: {heads: 2}}, {dense: 128}, gelu, {sequence_pool: first}, dense]'
gpt planned-counters 16 8 'version: 0.9' 'optimizer: {adagrad: {lr_decay: 0.01}}' 'epochs: 2' 'global_batch: 16' 'lanes: 2' 'scale: {machines: 6, network: 10Gbit}'

# Version 0.10, whose number lacks quotes here.
short unquoted-version 'version: 0.10' "data: {$numbers, target: c1}" "$mlp" 'loss: mse' 'optimizer: adam'

# Edition 12: jobs that continue another at its cursor.
short start-epoch "data: {$numbers, target: c1}" 'model: [{dropout: 0.5}, {dense: {name: head}}]' 'loss: mse' 'optimizer: adam' 'shuffle: lane' \
	'start: {weights: optimizer.safetensors, epoch: 3}'
freeze start-step "data: {$numbers, target: c1}" 'model: [{dropout: 0.5}, {dense: {name: head}}]' 'loss: mse' 'optimizer: adam' \
	'start: {weights: optimizer.safetensors, epoch: 1, step: 1}' 'epochs: 1' 'global_batch: 12' 'lanes: 3'
# Edition 12: black_level, skip_unlabeled and decoder 3.
short offset-scans 'version: 0.10' 'data: {format: images, train: scans, size: 4, decoder: 3, skip_unlabeled: true}' 'model: [flatten, dense]' 'loss: cross_entropy' 'optimizer: adam'

# Edition 12: zones, other_columns, other_type, compact and start.grow.
freeze auto-zones 'data: {train: flats.csv, target: rent}' 'epochs: 2'
short compact "data: {$flats, train: flats.csv, target: rent, missing: mean, missing_indicator: true, inputs: {kinds: [city, sold]}, other_columns: numbers, compact: true}" \
	'model: [{concat: {from: [kinds, numbers]}}, dense]' 'loss: mse' 'optimizer: adam'
short other-categories 'data: {format: csv, train: flats.csv, target: rent, missing: mean, inputs: {numbers: [area, age]}, other_columns: kinds, other_type: category, columns: {listed: ignore}}' \
	'model: [{concat: {from: [kinds, numbers]}}, dense]' 'loss: mse' 'optimizer: adam'
freeze auto-spectra 'data: {train: spectra.csv, target: y}' 'epochs: 2'
freeze grown 'data: {train: more-shops.csv}' 'model: shops.safetensors'

# The settings that the plans of release 0.10 choose. These jobs are too small for a plan to choose them.
gpt planned-speeds 16 8 'version: "0.10"' 'optimizer: adam' 'epochs: 2' 'global_batch: 32' 'scale: {machines: 3, network: 10Gbit, speeds: [1, 1, 0.5]}'
short fine-tuning-int4 "data: {$words, $held}" 'model: {pretrained: bert}' 'gradients: int4'
short fine-tuning-muon "data: {$words, $held}" 'model: {pretrained: bert}' 'schedule: {cosine: {hold: 0.6}}' \
	'optimizer: {muon: {lr: 0.0004, adamw_lr_factor: 0.5, momentum: 0.8, beta1: 0.8, beta2: 0.95}}'

# Version 0.11.
short version-11 'version: "0.11"' "data: {$numbers, target: c1}" "$mlp" 'loss: mse' 'optimizer: adam'

# Edition 13: shared_prefix, which these jobs get by default.
short prefix-lora "data: {train: prompts.jsonl, $held}" 'model: {pretrained: wider-llama}' 'precision: mixed'
short prefix-full "data: {train: prompts.jsonl, $held}" 'model: {pretrained: gemma3, mode: full}'

# Version 0.12: early stopping gets a validation set.
short early-stop-validated 'version: "0.12"' "data: {$numbers, target: c1, $held}" "$mlp" 'loss: mse' 'optimizer: adam' 'early_stop: {patience: 2}'

# Release 0.12: the rules 8, which this job gets by default.
calls='{% if tools %}w10 {% endif %}{% for m in messages %}{{ m.content }} {% for c in m.tool_calls | default([]) %}{{ c.function.name }} {% for key in c.function.arguments %}{{ key }} {% endfor %}{% endfor %}{{ eos_token }} {% endfor %}'
short cleaned-chats "data: {train: strays.jsonl, template: '$calls', $held}" 'model: {pretrained: llama}'

# Release 0.12: the splits of tables.
short split-copies "data: {$numbers, target: c1, test: {fraction: 0.25, copies: together}, appended_at: 20}" "$mlp" 'loss: mse' 'optimizer: adam'
freeze split-groups 'data: {train: flats.csv, target: sold, test: {fraction: 0.25, group: area, stratify: true}}' 'model: auto' 'epochs: 2'

# Version 0.12 draws held-out records by their content.
short split-content 'version: "0.12"' "data: {$numbers, target: c1, test: {fraction: 0.25}, validation: {fraction: 0.2}, unseen: {below: 0.6}}" "$mlp" 'loss: mse' 'optimizer: adam'

# Version 0.12 stretches images, and has masks.
short whole-images 'version: "0.12"' 'data: {format: images, train: photos, size: [9, 12], masks: ["*mask*.png"]}' "${pixels[@]}"

# Version 0.12 trains more transformers with int8 products.
gpt mixed-by-default 384 32 "${lanes[@]}" 'version: "0.12"' 'optimizer: adamw' 'steps: 2'
short int8-training "data: {$words, $held}" 'model: {pretrained: wider-llama, mode: frozen}' 'precision: int8_training'

# Release 0.12: more families of timm.
short timm-mobilenetv3 "data: {format: images, train: photos, $held}" 'model: {pretrained: timm-mobilenetv3, mode: full}'
short timm-efficientnet "data: {format: images, train: photos, $held}" 'model: {pretrained: timm-efficientnet}'
short timm-convnext "data: {format: images, train: photos, $held}" 'model: {pretrained: timm-convnext, mode: full}'

# Release 0.12: early stopping by the ranked metrics, and balanced class weights.
short average-precision "data: {$flats, train: flats.csv, target: sold, missing: mean, $held, validation: {fraction: 0.2}}" "$mlp" 'optimizer: adam' \
	'loss: {cross_entropy: {class_weights: balanced}}' 'metrics: [average_precision]' 'early_stop: {metric: average_precision}'
short spearman "data: {$flats, train: flats.csv, target: rent, missing: mean, $held, validation: {fraction: 0.2}}" "$mlp" 'optimizer: adam' \
	'loss: mse' 'metrics: [spearman]' 'early_stop: {metric: spearman}'

# Release 0.12 chooses the thresholds of labels.
freeze auto-label-thresholds 'data: {train: flats.xlsx, target: extras}' 'model: auto' 'epochs: 2'

# Release 0.12 reads a folder of text files for each class.
short text-files "data: {format: table, train: mail, text_files: true, target: label, columns: {text: text, label: category}, missing_words: [''], $held}" 'model: auto'

# Edition 14 computes int8 convolutions tap by tap.
short int8-taps 'version: "0.12"' "data: {$idx}" 'loss: cross_entropy' 'optimizer: adam' 'precision: mixed' \
	'model: [{conv2d: {filters: 64, same: true}}, {residual: [{conv2d: {filters: 64, same: true}}, batch_norm, relu]}, {conv2d: {filters: 64, lr_factor: 0}},' \
	'  {conv2d: {filters: 256, stride: 2, padding: 1}}, {conv2d: {filters: 80, kernel: 1}}, global_avg_pool, dense]'

# From release 0.13 on, a resolved file says so. The second job is kept as `validate --resolved` prints it, with the
# edition that its fields imply, which is not part of its hash.
short resolved-field "data: {$numbers, target: c1, $held}" "$mlp" 'loss: mse' 'optimizer: adam'
short resolved-implied-edition "data: {$numbers, target: c1, $held}" "$mlp" 'loss: mse' 'optimizer: adam' 'preshuffle: true'

# Edition 15 flushes vanishing moments. With so low a beta1, those of a dead unit vanish within a few steps, and Lion's
# update by their sign then differs.
freeze flushed-moments "data: {$numbers, target: c1, $held}" 'model: [{dense: 16}, relu, {dense: 16}, relu, dense]' 'loss: mse' \
	'optimizer: {lion: {lr: 0.1, beta1: 0.01, beta2: 0.01}}' 'global_batch: 4' 'lanes: 2' 'steps: 60'

# Release 0.13 divides a weighted loss by the mean weight, and limits the window of the running statistics.
short mean-weights "data: {$flats, train: flats.csv, target: sold, missing: mean, weight: rent, $held, validation: {fraction: 0.2}}" \
	'model: [{dense: 24}, batch_norm, relu, dense]' 'optimizer: {adam: {ema: 0.5}}' 'loss: {cross_entropy: {class_weights: balanced}}'
freeze weighted-labels 'data: {train: flats.xlsx, target: extras, weight: rent}' 'model: auto' 'epochs: 2'

# Release 0.13: how the rows of a table are recognized, and a validation set with every class.
short split-row-id "data: {$flats, train: flats.csv, target: sold, missing: mean, $held, row_id: rent, checksums: true}" "$mlp" 'loss: cross_entropy' 'optimizer: adam'
short split-rounded "data: {$flats, train: flats.csv, target: rent, missing: mean, $held, rounded_copies: float32}" "$mlp" 'loss: mse' 'optimizer: adam'
short split-every-class "data: {$flats, train: flats.csv, target: city, missing: mean, $held, validation: {fraction: 0.01}, unseen: {below: 0.6, every_class: true}}" \
	"$mlp" 'loss: cross_entropy' 'optimizer: adam'

# Edition 15 multiplies in int8 in the output layer of a language model, and in dense layers with a width of 96.
freeze mixed-vocabulary "data: {format: text, train: many-words.txt, tokens: word, length: 32, $held}" 'loss: cross_entropy' 'optimizer: adam' \
	'model: [{embedding: 96}, {dense: 256}, gelu, {dense: 128}, layer_norm, dense]' 'precision: mixed' 'steps: 3' 'global_batch: 20' 'lanes: 2'
