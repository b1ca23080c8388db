import org.yaml.snakeyaml.Yaml;
import org.yaml.snakeyaml.error.YAMLException;

/** What SnakeYAML does with a document. */
enum Parsed {
  LOADED, REFUSED, OVERFLOWED;

  static Parsed load(String text) {
    try {
      new Yaml().load(text);
      return LOADED;
    } catch (YAMLException refusal) {
      return REFUSED;
    } catch (StackOverflowError overflow) {
      return OVERFLOWED;
    }
  }
}
