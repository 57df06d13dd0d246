package import ChatTemplates
package import Comd
package import Transformer

/// The chat template with this name, or the model's own if the name is nil.
package func chatTemplate(named name: String?, for model: Model, at path: String) throws
  -> ChatTemplate
{
  try ChatTemplate(named: name, model.tokenizer, model.config, of: path)
}

package func missingSpecialToken(_ name: String) -> ComdError {
  .invalidInput("--chat-template: the model's vocabulary has no \(name); choose another template")
}

package let missingVision = ComdError.invalidInput(
  "--image: this model does not support images; a GGUF file needs the mmproj.gguf that "
    + "`comd model convert` wrote with it")
