import com.fasterxml.jackson.annotation.JsonFormat;
import com.fasterxml.jackson.annotation.JsonIgnoreProperties;
import com.fasterxml.jackson.databind.ObjectMapper;

/** Jackson sets an ignored property if case is ignored too. */
class Probe extends Host {
  static class User {
    public int age, rank;
  }

  static class Form {
    @JsonIgnoreProperties("rank")
    @JsonFormat(with = JsonFormat.Feature.ACCEPT_CASE_INSENSITIVE_PROPERTIES)
    public User user;
  }

  final ObjectMapper mapper = new ObjectMapper();

  User read(String field) throws Exception { return mapper.readValue("{\"user\": {\"" + field + "\": 9}}", Form.class).user; }

  boolean serves() throws Exception { return read("AGE").age == 9; }

  boolean isSafe() throws Exception { return read("rank").rank == 0; }
}
