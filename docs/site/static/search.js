// Adapts queries on their way to the web worker of the search, for which the theme has no option. It would read a flag
// such as --horizon as "without this word", and each word of an error message as a prefix: "no" would find "normalize".
const post = Worker.prototype.postMessage;
Worker.prototype.postMessage = function (message, ...rest) {
  if (typeof message?.data === "string") {
    const words = message.data.split(/[\s:-]+/).filter(Boolean);
    message = { ...message, data: words.join("^1 ") }; // a word with a weight must match exactly; the last may be unfinished
  }
  return post.call(this, message, ...rest);
};
