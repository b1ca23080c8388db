import com.fasterxml.jackson.annotation.JsonTypeInfo;
import com.fasterxml.jackson.databind.*;
import com.fasterxml.jackson.databind.cfg.MapperConfig;
import com.fasterxml.jackson.databind.exc.InvalidTypeIdException;
import com.fasterxml.jackson.databind.jsontype.*;
import com.fasterxml.jackson.databind.jsontype.impl.LaissezFaireSubTypeValidator;
import java.util.*;

/** Each parameter in a type id must pass the validator, except Object and enums. */
class Boundaries extends Host.Cases {
  static final String READ = "read", LIST = "java.util.ArrayList", GOOD = "Boundaries$Good", OTHER = "Boundaries$Other";

  public static class Good {}
  public static class Child extends Good {}
  public static class Other {}
  public static class Box<T> {}
  public static class Others extends ArrayList<Other> {}
  public enum Colour { RED }

  public static class Holder {
    @JsonTypeInfo(use = JsonTypeInfo.Id.CLASS, include = JsonTypeInfo.As.WRAPPER_ARRAY) public Object full;
    @JsonTypeInfo(use = JsonTypeInfo.Id.MINIMAL_CLASS, include = JsonTypeInfo.As.WRAPPER_OBJECT) public Object minimal;
    @JsonTypeInfo(use = JsonTypeInfo.Id.CLASS) public Object property;
  }

  /** Permits containers by name, and gives fixed answers for all else. */
  static class Fixed extends PolymorphicTypeValidator.Base {
    final Validity byName, byClass;

    Fixed(Validity byName, Validity byClass) {
      this.byName = byName;
      this.byClass = byClass;
    }

    public Validity validateSubClassName(MapperConfig<?> config, JavaType base, String name) { return name.equals(LIST) ? Validity.ALLOWED : byName; }
    public Validity validateSubType(MapperConfig<?> config, JavaType base, JavaType type) { return byClass; }
  }

  Boundaries() {
    var byName = BasicPolymorphicTypeValidator.builder().allowIfSubType("java.util.").allowIfSubType(GOOD).allowIfSubType("Boundaries$Box").build();
    var byClass = BasicPolymorphicTypeValidator.builder().allowIfSubType(List.class).allowIfSubType(Map.class).allowIfSubType(Good.class)
        .allowIfSubType(Box.class).build();
    for (var validator : List.of(byName, byClass)) {
      String name = validator == byName ? "by name" : "by class";
      for (String parameter : List.of(GOOD, OTHER, "java.lang.Object", "Boundaries$Colour", "java.lang.String", "int", "[I", "[L" + GOOD + ";")) {
        String expected = List.of(GOOD, "java.lang.Object", "Boundaries$Colour").contains(parameter) ? READ : REFUSED;
        id(name, validator, LIST + "<" + parameter + ">", "[]", expected);
        id(name, validator, "java.util.HashMap<java.lang.Object," + parameter + ">", "{}", expected);
      }
      id(name, validator, LIST, "[]", READ);
      id(name, validator, LIST + "< " + OTHER + " >", "[]", REFUSED);
      id(name, validator, LIST + "<Boundaries$Child>", "[]", validator == byName ? REFUSED : READ);
      id(name, validator, "java.util.HashMap<java.lang.String," + GOOD + ">", "{}", REFUSED);
      id(name, validator, "java.util.HashMap<Boundaries$Colour," + GOOD + ">", "{}", READ);
      for (String parameter : List.of(GOOD, OTHER)) {
        String expected = parameter.equals(GOOD) ? READ : REFUSED, box = "Boundaries$Box<" + parameter + ">";
        id(name, validator, box, "{}", expected);
        for (int depth : new int[] {2, 30}) {
          value(name + ": " + parameter + " at depth " + depth, validator,
              "{'full':['" + (LIST + "<").repeat(depth) + parameter + ">".repeat(depth) + "',[]]}", expected);
        }
        value(name + ": minimal id with " + parameter, validator, "{'minimal':{'" + box + "':{}}}", expected);
        value(name + ": id in a property with " + parameter, validator, "{'property':{'@class':'" + box + "'}}", expected);
      }
    }
    id("bound in the class", byClass, "Boundaries$Others", "[]", READ);
    id("bound in the parameter's class", byClass, LIST + "<Boundaries$Others>", "[]", READ);
    var arrays = BasicPolymorphicTypeValidator.builder().allowIfSubType(LIST).allowIfSubType("[").allowIfSubType(GOOD).build();
    for (String array : List.of("[L" + GOOD + ";", "[[L" + GOOD + ";", "[Ljava.lang.Object;")) id("arrays", arrays, LIST + "<" + array + ">", "[]", READ);
    for (String array : List.of("[L" + OTHER + ";", "[[L" + OTHER + ";", "[I")) id("arrays", arrays, LIST + "<" + array + ">", "[]", REFUSED);
    id("no validation", LaissezFaireSubTypeValidator.instance, LIST + "<" + OTHER + ">", "[]", READ);
    id("base type", BasicPolymorphicTypeValidator.builder().allowIfBaseType(Object.class).build(), LIST + "<" + OTHER + ">", "[]", READ);
    var allowed = PolymorphicTypeValidator.Validity.ALLOWED;
    for (var first : PolymorphicTypeValidator.Validity.values()) {
      for (var second : PolymorphicTypeValidator.Validity.values()) {
        boolean passes = first == allowed || first == PolymorphicTypeValidator.Validity.INDETERMINATE && second == allowed;
        id(first + " and " + second, new Fixed(first, second), LIST + "<" + OTHER + ">", "[]", passes ? READ : REFUSED);
      }
    }
  }

  void id(String name, PolymorphicTypeValidator validator, String id, String content, String expected) {
    value(name + ": " + id, validator, "{'full':['" + id + "'," + content + "]}", expected);
  }

  void value(String name, PolymorphicTypeValidator validator, String json, String expected) {
    expectWithCaches(name, expected, () -> new ObjectMapper().setPolymorphicTypeValidator(validator),
        mapper -> unless(InvalidTypeIdException.class, () -> mapper.readValue(json.replace('\'', '"'), Holder.class) == null ? null : READ));
  }
}
