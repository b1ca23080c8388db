import java.util.Iterator;
import org.eclipse.jetty.http.QuotedQualityCSV;

/** Its lists have their first value since before the patch, as in a request that is under way. */
final class JettyQuality extends Trial {
    private int comparisons;
    private final Iterator<QuotedQualityCSV> lists = stock(() -> {
        QuotedQualityCSV list = new QuotedQualityCSV(value -> {
            comparisons++;
            return 0;
        });
        list.addValue("first");
        return list;
    });

    JettyQuality() throws Exception {}

    @Override
    String answer(String advisory) {
        return outcomes(() -> sort(2), () -> sort(100));
    }

    /** The old code needs cubic time for rising qualities. */
    private String sort(int count) {
        QuotedQualityCSV list = lists.next();
        for (int i = 0; i < count; i++) {
            list.addValue("v" + i + ";q=0." + (100 + i));
        }
        comparisons = 0;
        return list.getValues().subList(0, 2) + (comparisons > 10_000 ? " is costly" : " is cheap");
    }
}
