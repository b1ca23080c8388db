import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.jsontype.BasicPolymorphicTypeValidator;

class Probe extends Host {
  final ObjectMapper mapper = new ObjectMapper().activateDefaultTyping(
      BasicPolymorphicTypeValidator.builder().allowIfSubType("java.util.ArrayList").allowIfSubTypeIsArray().build());

  boolean denies(String type) { return fails(() -> mapper.readValue("[\"" + type + "\",[]]", Object.class), "denied"); }

  boolean serves() { return !denies("java.util.ArrayList<java.util.ArrayList>"); }

  boolean isSafe() { return denies("java.util.ArrayList<java.io.File>"); }
}
