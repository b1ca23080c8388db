import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.ObjectMapper;
import org.w3c.dom.Document;

/** Its mapper is older than the patch. */
final class Jackson extends Trial {
    private final ObjectMapper mapper = new ObjectMapper().enable(DeserializationFeature.UNWRAP_SINGLE_VALUE_ARRAYS);

    static final class Bean {
        public int number;
    }

    @Override
    String answer(String advisory) {
        return outcomes(() -> mapper.readValue("[{\"number\": [1]}]", Bean.class).number, () -> switch (advisory) {
            case "CVE-2020-25649" -> mapper.readValue("\"<!DOCTYPE a []><a/>\"", Document.class).getDocumentElement().getTagName();
            case "CVE-2020-36518" -> mapper.readValue("[".repeat(1500) + "]".repeat(1500), Object.class) != null;
            case "CVE-2022-42003" -> mapper.readValue("{\"number\": [[[1]]]}", Bean.class).number;
            default -> mapper.readValue("[[[{}]]]", Bean.class).number;
        });
    }
}
