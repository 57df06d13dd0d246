#include "models.h"

#pragma clang diagnostic ignored "-Wc23-extensions"  // #embed

static const unsigned char student_config[] = {
#embed "../../../Models/shapes/student/config.json"
};
static const unsigned char student_generation_config[] = {
#embed "../../../Models/shapes/student/generation_config.json"
};
static const unsigned char student_model[] = {
#embed "../../../Models/shapes/student/model.safetensors"
};
static const unsigned char student_preprocessor_config[] = {
#embed "../../../Models/shapes/student/preprocessor_config.json"
};
static const unsigned char student_tokenizer[] = {
#embed "../../../Models/shapes/student/tokenizer.json"
};
static const unsigned char student_tokenizer_config[] = {
#embed "../../../Models/shapes/student/tokenizer_config.json"
};
static const unsigned char teacher_config[] = {
#embed "../../../Models/shapes/teacher/config.json"
};
static const unsigned char teacher_generation_config[] = {
#embed "../../../Models/shapes/teacher/generation_config.json"
};
static const unsigned char teacher_model[] = {
#embed "../../../Models/shapes/teacher/model.safetensors"
};
static const unsigned char teacher_preprocessor_config[] = {
#embed "../../../Models/shapes/teacher/preprocessor_config.json"
};
static const unsigned char teacher_tokenizer[] = {
#embed "../../../Models/shapes/teacher/tokenizer.json"
};
static const unsigned char teacher_tokenizer_config[] = {
#embed "../../../Models/shapes/teacher/tokenizer_config.json"
};

#define ENTRY(path, bytes) {path, bytes, sizeof bytes}

static const struct comd_model_file files[] = {
    ENTRY("student/config.json", student_config),
    ENTRY("student/generation_config.json", student_generation_config),
    ENTRY("student/model.safetensors", student_model),
    ENTRY("student/preprocessor_config.json", student_preprocessor_config),
    ENTRY("student/tokenizer.json", student_tokenizer),
    ENTRY("student/tokenizer_config.json", student_tokenizer_config),
    ENTRY("teacher/config.json", teacher_config),
    ENTRY("teacher/generation_config.json", teacher_generation_config),
    ENTRY("teacher/model.safetensors", teacher_model),
    ENTRY("teacher/preprocessor_config.json", teacher_preprocessor_config),
    ENTRY("teacher/tokenizer.json", teacher_tokenizer),
    ENTRY("teacher/tokenizer_config.json", teacher_tokenizer_config),
};

const struct comd_model_file *comd_model_file_at(size_t index) {
  return index < sizeof files / sizeof files[0] ? &files[index] : NULL;
}
